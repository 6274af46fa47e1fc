// Package request parses the arguments of search commands into queries and plans. It covers
// FT.SEARCH, FT.AGGREGATE and FT.HYBRID.
//
// The client's node and every shard parse the same arguments, which spares a wire format for plans.
// Nodes of different releases must therefore derive the same columns and kinds of steps from them:
// a change to those needs a feature level.
package request

import (
	"slices"

	"github.com/quorate/quorate/fsm/search/excerpt"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
)

// Settings are the inputs of a request besides its arguments. They come from the client's node.
type Settings struct {
	Dialect       int
	TimeoutMs     int
	MinPrefix     int
	MaxExpansions int
	MaxResults    int // Of FT.SEARCH.
	Seed          uint64

	// MaxAggregateResults is checked only by the client's node. In shards, it is zero.
	MaxAggregateResults int
}

// Scorer is the name of a relevance function.
type Scorer string

// Source: Redis's page "Scoring documents".
const (
	BM25Std      Scorer = "BM25STD"
	BM25StdTanh  Scorer = "BM25STD.TANH"
	BM25         Scorer = "BM25"
	TFIDF        Scorer = "TFIDF"
	TFIDFDocNorm Scorer = "TFIDF.DOCNORM"
	DisMax       Scorer = "DISMAX"
	DocScore     Scorer = "DOCSCORE"
	Hamming      Scorer = "HAMMING"
)

var (
	statisticalScorers = []Scorer{BM25Std, BM25StdTanh, BM25, TFIDF, TFIDFDocNorm}
	otherScorers       = []Scorer{DisMax, DocScore, Hamming}
)

// A Request is a parsed command.
type Request struct {
	Settings
	Query *query.Query
	Plan  pipeline.Plan

	Scorer     Scorer
	TanhFactor int
	Payload    string

	// These are for FT.SEARCH. A column is -1 if the reply does not have it.
	NoContent                                 bool
	ScoreColumn, PayloadColumn, SortKeyColumn int
	Excerpts                                  map[*schema.Field]*excerpt.Style

	// These are for FT.AGGREGATE. CursorCount is zero without WITHCURSOR.
	CursorCount, CursorIdleMs int
	WithCount                 bool // Even an empty page of the cursor has the total.

	// Rankings holds the text and vector requests of FT.HYBRID. Query is then the text query.
	Rankings []*Request
}

// Scores reports whether the plan uses the relevance of documents.
func (r *Request) Scores() bool {
	return r.Rankings != nil || slices.ContainsFunc(r.Plan.Columns, func(c pipeline.Column) bool { return c.Source == pipeline.Score })
}

// NeedsStatistics reports whether scores depend on the other documents of the index.
func (r *Request) NeedsStatistics() bool {
	return r.Scores() && slices.Contains(statisticalScorers, r.Scorer) && len(r.Query.Root.Words()) > 0
}

// parser handles the options that all query commands share. They come in any order, so it reads
// all of them before it parses the query and builds the plan.
type parser struct {
	*Request
	*options.Reader
	schema *schema.Schema
	text   string
	query  query.Options
}

func newParser(s *schema.Schema, args []string, settings Settings) parser {
	p := parser{
		Request: &Request{Settings: settings, Scorer: BM25Std, TanhFactor: 4, ScoreColumn: -1, PayloadColumn: -1, SortKeyColumn: -1},
		Reader:  &options.Reader{Rest: args}, schema: s,
		query: query.Options{Language: s.Language, Slop: -1, MinPrefix: settings.MinPrefix, Params: map[string]string{}},
	}
	p.text = p.Text()
	return p
}

func (p *parser) readOption(option string) {
	switch option {
	case "VERBATIM":
		p.query.Verbatim = true
	case "NOSTOPWORDS":
		p.query.NoStopWords = true
	case "INORDER":
		p.query.InOrder = true
	case "SLOP":
		p.query.Slop = p.Int(-1, query.MaxBytes)
	case "LANGUAGE":
		p.query.Language = schema.ReadLanguage(p.Reader)
	case "PARAMS":
		p.Each(p.readParam)
	case "DIALECT":
		p.Dialect = p.Int(1, 4)
	case "TIMEOUT":
		p.TimeoutMs = p.Count()
	case "SCORER":
		if p.Scorer = Scorer(p.Keyword()); !slices.Contains(statisticalScorers, p.Scorer) && !slices.Contains(otherScorers, p.Scorer) {
			p.Unsupported("The scorer " + string(p.Scorer))
		}
	case "BM25STD_TANH_FACTOR":
		p.TanhFactor = p.Int(1, 10000)
	case "PAYLOAD":
		p.Payload = p.Text()
	case "WITHCOUNT", "WITHOUTCOUNT": // The count is always exact.
		p.WithCount = option == "WITHCOUNT"
	case "FORMAT":
		if !p.Accept("STRING") {
			p.Unsupported("FORMAT " + p.Keyword())
		}
	case "EXPANDER":
		if p.query.NoStems = p.Accept("SYNONYM"); !p.query.NoStems {
			p.Unsupported("EXPANDER " + p.Keyword())
		}
	case "HIGHLIGHT", "SUMMARIZE":
		p.Failf("%s is supported only by FT.SEARCH", option)
	case "EXPLAINSCORE":
		p.Unsupported(option)
	default:
		p.Unknown()
	}
}

func (p *parser) readParam(r *options.Reader) {
	name := r.Text()
	if _, duplicate := p.query.Params[name]; duplicate {
		r.Failf("Duplicate parameter `%.80s`", name)
	}
	if !r.More() {
		r.Failf("Parameters must be specified in PARAM VALUE pairs")
	}
	p.query.Params[name] = r.Text()
}

func (p *parser) readLimit() (offset, count int) {
	if offset, count = p.Count(), p.Count(); offset > 0 && count == 0 {
		p.Failf("The `offset` of the LIMIT must be 0 when `num` is 0")
	}
	return offset, count
}

// A selection is one item of RETURN or LOAD.
type selection struct{ name, as string }

func (p *parser) readSelections() (list []selection) {
	p.Each(func(r *options.Reader) {
		s := selection{name: r.Text()}
		if r.Accept("AS") {
			s.as = r.Text()
		}
		if list = append(list, s); len(list) > maxColumns {
			r.Fail(errColumns)
		}
	})
	return list
}

// parseQuery parses the query, and starts the plan. It returns nil after an error.
func (p *parser) parseQuery() *builder {
	if p.Err == nil {
		p.query.Dialect = p.Dialect
		p.Query, p.Err = query.Parse(p.text, p.schema, p.query)
	}
	if p.Err != nil {
		return nil
	}
	b := &builder{Plan: &p.Plan, r: p.Reader, schema: p.schema, names: map[string]int{}}
	b.addDistances(p.Query)
	return b
}
