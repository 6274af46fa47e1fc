package timeseries

import (
	"slices"
	"strings"
)

// This file parses the commands that select time series by their labels. It follows Redis's parser,
// including its quirks. The parser's field earlier selects the behaviour of older feature levels
// (dialect.go), and its method applies ignores the repetition of an option, as Redis does.

// A Kind is a command that selects series by label. The values are part of the wire format.
type Kind byte

// The values of Kind.
const (
	QueryIndex Kind = iota
	MGet
	MRange
	MRevRange
)

var kindNames = map[Kind]string{
	QueryIndex: "TS.QUERYINDEX", MGet: "TS.MGET", MRange: "TS.MRANGE", MRevRange: "TS.MREVRANGE",
}

// String returns the name of the command.
func (k Kind) String() string { return kindNames[k] }

const maxQueryBytes = 1 << 20

// A Query is a parsed command that selects series by label.
type Query struct {
	span         Range
	kind         Kind
	filters      []filter
	withLabels   bool
	selected     []string
	excludeEmpty bool
	groupBy      string // Empty without GROUPBY.
	reducer      Aggregator

	// buckets holds, for LATEST, the unfinished time buckets of compaction rules whose source is in
	// another shard (query_latest.go). It is nil except in the requests of Gather.
	buckets map[ruleKeys]Rows
}

// A filter compares a label with values. The empty value stands for a missing label.
type filter struct {
	name    string
	values  []string // Sorted, without duplicates.
	negated bool
}

// indexed reports whether all series that pass the filter have one of its values. The candidates
// can then be looked up by label, so each query needs such a filter.
func (f filter) indexed() bool { return !f.negated && !slices.Contains(f.values, "") }

var queryKeywords = append([]string{"FILTER", "GROUPBY", "WITHLABELS", "SELECTED_LABELS", "EXCLUDEEMPTY"}, rangeWords...)

// ParseQuery parses the arguments that follow the command's name.
func (d Dialect) ParseQuery(kind Kind, args [][]byte) (*Query, error) {
	size := len(kind.String()) + 1
	for _, arg := range args {
		if size += len(arg) + 1; size > maxQueryBytes {
			return nil, errQueryBytes
		}
	}
	q := &Query{kind: kind, span: Range{dialect: d, reverse: kind == MRevRange}}
	p := &rangeParser{parser: parser{Dialect: d, rest: args}, q: &q.span}
	if kind == QueryIndex {
		q.filters = p.filters()
	} else {
		q.parseOptions(p)
	}
	if err := p.finish(); err != nil {
		return nil, err
	}
	p.require(q.filters != nil, errNoFilter)
	p.require(slices.ContainsFunc(q.filters, filter.indexed), errNoMatcher)
	p.require(!q.withLabels || q.selected == nil, errBothLabels)
	p.require(q.groupBy == "" || len(q.span.aggregators) < 2 && !q.excludeEmpty, errGroup)
	return q, p.err
}

func (q *Query) parseOptions(p *rangeParser) {
	ranged := q.kind != MGet
	if ranged {
		p.bounds()
		// Without an aggregator, Grafana's Redis data source sends its bucket size here. Redis ignores it.
		if p.atNumber() {
			p.next()
		}
	}
	for {
		if p.skipEmpty(); ranged {
			p.options()
		}
		switch {
		case p.accept("LATEST"):
			q.span.Latest = true
		case p.accept("WITHLABELS"):
			q.withLabels = true
		case p.accept("SELECTED_LABELS"):
			if names := p.labelNames(); p.applies("SELECTED_LABELS") {
				q.selected = names
			}
		case q.filters == nil && p.accept("FILTER"):
			q.filters = p.filters()
		case ranged && p.accept("EXCLUDEEMPTY"):
			q.excludeEmpty = true
		case ranged && p.accept("GROUPBY"):
			label := string(p.next())
			p.require(label != "" && p.accept("REDUCE"), errReducer)
			if i := p.choice(errReducer, aggregatorNames[:aggFirst]...); p.applies("GROUPBY") {
				q.groupBy, q.reducer = label, Aggregator(i)
			}
		default:
			return
		}
	}
}

// list reads arguments up to the next keyword.
func (p *parser) list() (all []string) {
	for p.more() && indexOf(p.rest[0], queryKeywords...) < 0 {
		all = append(all, string(p.next()))
		p.require(len(all) <= maxLabels, errQueryLimit)
	}
	return all
}

// labelNames reads the arguments of SELECTED_LABELS.
func (p *rangeParser) labelNames() []string {
	all := p.list()
	for !p.earlier && p.more() && p.keywordIsLabel(all == nil) {
		name := p.next()
		p.q.Latest = p.q.Latest || indexOf(name, "LATEST") >= 0 // Redis reads it in both ways.
		all = append(append(all, string(name)), p.list()...)
		p.require(len(all) <= maxLabels, errQueryLimit)
	}
	p.require(all != nil, errSelected)
	return all
}

// keywordIsLabel reports whether the next keyword is a label name that continues SELECTED_LABELS.
// In Redis, LATEST, EMPTY and BUCKETTIMESTAMP always are. After the first label, they remain
// options here where a program evidently means the option: if they are in upper case or, for the
// last two, if they follow AGGREGATION.
func (p *rangeParser) keywordIsLabel(first bool) bool {
	i := indexOf(p.rest[0], "LATEST", "EMPTY", "BUCKETTIMESTAMP")
	return i >= 0 && (first || !isUpper(p.rest[0]) && (i == 0 || p.q.aggregators == nil))
}

func (p *parser) filters() (all []filter) {
	for _, text := range p.list() {
		name, value, found := strings.Cut(text, "=")
		f := filter{values: []string{value}}
		f.name, f.negated = strings.CutSuffix(name, "!")
		if list, open := strings.CutPrefix(value, "("); open {
			list, found = strings.CutSuffix(list, ")")
			f.values = slices.Compact(slices.Sorted(strings.SplitSeq(list, ",")))
			if !p.earlier && f.values[0] == "" { // The list may be empty, but none of its items.
				f.values, found = nil, found && list == ""
			}
		}
		p.require(found && f.name != "", errFilter)
		all = append(all, f)
	}
	return all
}
