package request

import (
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file turns the arguments of FT.AGGREGATE into a plan: the columns of the rows, and the steps
// that compute, filter, group and sort them. It takes two passes, because a step may depend on
// options that follow it, such as PARAMS. The first pass reads the arguments, and queues a function
// for each step (later). The second runs those functions after the query has been parsed.

const scoreProperty = "__score"

type aggregateParser struct {
	parser
	addScores bool
	steps     []func(*builder)

	// last is the latest SORTBY or LIMIT, unless a FILTER or GROUPBY has followed it. As in Redis, the
	// two form one step in either order.
	last            *pipeline.Arrange
	limited, needed bool // last has a LIMIT; a SORTBY without MAX still needs one.
}

// Aggregate parses the arguments of FT.AGGREGATE that follow the name of the index.
func Aggregate(s *schema.Schema, args []string, settings Settings) (*Request, error) {
	p := &aggregateParser{parser: newParser(s, args, settings)}
	for p.More() {
		p.readOption(p.Keyword())
	}
	b := p.parseQuery()
	if b != nil && p.addScores {
		b.show(pipeline.Column{Name: scoreProperty, Source: pipeline.Score})
	}
	p.runSteps(b)
	if p.Err == nil && p.needed && p.CursorCount == 0 {
		p.limit(b, 0, defaultRows)
	}
	return p.Request, p.Err
}

func (p *aggregateParser) runSteps(b *builder) {
	for i := 0; i < len(p.steps) && p.Err == nil; i++ {
		p.steps[i](b)
	}
}

func (p *aggregateParser) later(step func(*builder)) {
	if p.steps = append(p.steps, step); len(p.steps) > maxSteps {
		p.Failf("Too many steps: an aggregation can have %d", maxSteps)
	}
}

func (p *aggregateParser) readOption(option string) {
	switch option {
	case "ADDSCORES":
		p.addScores = true
	case "LOAD":
		p.readLoad()
	case "APPLY":
		p.readApply()
	case "FILTER":
		source := p.Text()
		p.later(func(b *builder) {
			b.add(pipeline.Step{Filter: p.compile(b, source)})
			p.last = nil
		})
	case "GROUPBY":
		p.readGroup()
	case "SORTBY":
		p.readSort()
	case "LIMIT":
		offset, count := p.readLimit()
		if most := p.MaxAggregateResults; most > 0 && max(offset, count) > most {
			p.Failf("LIMIT exceeds maximum of %d", most)
		}
		p.later(func(b *builder) { p.limit(b, offset, count) })
	case "WITHCURSOR":
		p.readCursor()
	default:
		p.parser.readOption(option)
	}
}

func (p *aggregateParser) readCursor() {
	for p.CursorCount = 1000; ; { // Redis's default.
		switch {
		case p.Accept("COUNT"):
			p.CursorCount = p.Int(1, math.MaxInt32)
		case p.Accept("MAXIDLE"):
			p.CursorIdleMs = int(p.Float(1, math.MaxInt32))
		default:
			return
		}
	}
}

func (p *aggregateParser) compile(b *builder, source string) expr.Expr {
	e, err := expr.Parse(source, expr.Scope{Params: p.query.Params, Property: func(name string) (int, error) {
		column := b.property(name)
		return column, p.Err
	}})
	p.Fail(err)
	return e
}

func (p *aggregateParser) readLoad() {
	var list []selection
	all := p.Accept("*")
	if !all {
		list = p.readSelections()
	}
	p.later(func(b *builder) {
		if b.grouped {
			p.Failf("LOAD cannot be applied after projectors or reducers: put it before GROUPBY")
		}
		if all {
			b.loadAll()
		}
		for _, s := range list {
			b.show(b.stored(selection{strings.TrimPrefix(s.name, "@"), s.as}))
		}
	})
}

func (p *aggregateParser) readApply() {
	source := p.Text()
	name := source
	if p.Accept("AS") {
		name = p.Text()
	}
	p.later(func(b *builder) {
		b.add(pipeline.Step{Apply: p.compile(b, source), Into: b.show(pipeline.Column{Name: name})})
	})
}

func (p *aggregateParser) newArrange(b *builder, by []pipeline.Order) {
	p.last, p.limited = &pipeline.Arrange{By: by, Count: pipeline.Unlimited}, false
	b.add(pipeline.Step{Arrange: p.last})
}

func (p *aggregateParser) limit(b *builder, offset, count int) {
	if p.last == nil || p.limited {
		p.newArrange(b, nil)
	}
	p.last.Offset, p.last.Count, p.limited, p.needed = offset, count, true, false
}

func (p *aggregateParser) readSort() {
	const maxKeys = 8 // As in Redis.
	keys, most := options.Reader{Rest: p.List()}, 0
	if p.Accept("MAX") {
		most = p.Count()
	}
	p.later(func(b *builder) {
		var page *pipeline.Arrange
		if p.last != nil && p.last.By == nil {
			page = p.last
			b.Steps = slices.DeleteFunc(b.Steps, func(s pipeline.Step) bool { return s.Arrange == page })
			for i, c := range b.Columns { // The steps after the LIMIT may now run in the shards.
				b.Columns[i].Early = c.Operand
			}
		}
		by := []pipeline.Order{}
		for keys.More() && p.Err == nil {
			by = append(by, pipeline.Order{Column: b.property(keys.Text()), Descending: !keys.Accept("ASC") && keys.Accept("DESC")})
			if len(by) > maxKeys {
				p.Failf("Cannot sort by more than %d fields", maxKeys)
			}
		}
		p.newArrange(b, by)
		if p.needed = most == 0 && len(by) > 0; page != nil {
			p.limit(b, page.Offset, page.Count)
		}
		if most > 0 && p.last.Count > 0 { // "LIMIT 0 0" still only counts.
			p.last.Count = most
		}
	})
}

type reduction struct {
	function, name string
	args           []string
}

func (p *aggregateParser) readGroup() {
	properties := p.List()
	var reductions []reduction
	for p.Accept("REDUCE") {
		r := reduction{function: p.Keyword(), args: p.List()}
		if p.Accept("AS") {
			r.name = p.Text()
		} else { // Clients rely on Redis's default name.
			r.name = text.Lower("__generated_alias" + r.function + strings.ReplaceAll(strings.Join(r.args, ","), "@", ""))
		}
		reductions = append(reductions, r)
	}
	if len(properties)+len(reductions) > maxColumns {
		p.Fail(errColumns)
	}
	p.later(func(b *builder) { p.group(b, properties, reductions) })
}

func (p *aggregateParser) group(b *builder, properties []string, reductions []reduction) {
	g, names, output := &pipeline.Group{}, map[string]int{}, []int{}
	define := func(name string, column int) int {
		if _, duplicate := names[name]; duplicate {
			p.Failf("Property `%.80s` specified more than once", name)
		}
		names[name], output = column, append(output, column)
		return column
	}
	for _, name := range properties {
		g.By = append(g.By, define(strings.TrimPrefix(name, "@"), b.property(name)))
	}
	for _, r := range reductions {
		args := options.Reader{Rest: append([]string{r.function}, r.args...)}
		reducer := pipeline.ReadReducer(args.Keyword(), &args, func(name string) int {
			p.Fail(args.Err)
			return b.property(name)
		})
		p.Fail(args.Err)
		reducer.Into, reducer.Seed = define(r.name, b.hidden(pipeline.Column{Name: r.name})), p.Seed
		g.Reducers = append(g.Reducers, reducer)
	}
	b.add(pipeline.Step{Group: g})
	b.names, b.Output, b.grouped, p.last, p.needed = names, output, true, nil, false
}
