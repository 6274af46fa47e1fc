package request

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/internal/vector"
)

// This file parses FT.HYBRID, which combines a text query (SEARCH) with a vector query (VSIM). Each
// becomes a request of its own that yields a ranking: its best rows, up to WINDOW of them. The
// fusion joins the two rankings by reciprocal rank (RRF), or by a weighted sum of their scores
// (LINEAR). The steps of FT.AGGREGATE can then follow.

// Source: Redis's page "FT.HYBRID".
const (
	defaultK, defaultWindow   = 10, 20
	defaultConstant           = 60
	defaultAlpha, defaultBeta = 0.3, 0.7
)

type hybridParser struct {
	aggregateParser
	fusion pipeline.Fusion
	window int
	loads  bool

	field, blob, filter string
	inRange             bool
	vectorOptions       []string

	textName, vectorName, fusedName string // Of the scores.
}

// Hybrid parses the arguments of FT.HYBRID that follow the name of the index.
func Hybrid(s *schema.Schema, args []string, settings Settings) (*Request, error) {
	settings.Dialect = 2
	p := &hybridParser{window: defaultWindow, filter: "*", fusion: pipeline.Fusion{
		Constant: defaultConstant, Rankings: [2]pipeline.Ranking{{Weight: defaultAlpha}, {Weight: defaultBeta}},
	}}
	p.parser = newParser(s, args, settings)
	p.readSearch()
	p.readVector()
	for p.More() {
		p.readOption(p.Keyword())
	}
	p.query.Dialect = p.Dialect
	p.Query = p.parseCondition(p.text)
	if nearby, v := p.vectorQuery(); p.Err == nil {
		p.plan()
		p.planRankings(nearby, v)
	}
	return p.Request, p.Err
}

func (p *hybridParser) readSearch() {
	if p.text == "2" { // The optional number of queries.
		p.text = p.Text()
	}
	if !strings.EqualFold(p.text, "SEARCH") {
		p.Failf("SEARCH argument is required: it must follow the name of the index")
	}
	for p.text = p.Text(); p.Err == nil && !p.Accept("VSIM"); {
		switch {
		case p.Accept("SCORER"):
			p.parser.readOption("SCORER")
		case p.Accept("YIELD_SCORE_AS"):
			p.textName = p.Text()
		default:
			p.Failf("VSIM argument is required: only SCORER and YIELD_SCORE_AS may come between it and the query")
		}
	}
}

func (p *hybridParser) readVector() {
	p.field, p.blob = strings.TrimPrefix(p.Text(), "@"), p.Text()
	if p.inRange = p.Accept("RANGE"); p.inRange || p.Accept("KNN") {
		p.vectorOptions = p.List()
	}
	for filtered := false; ; {
		switch {
		case !filtered && p.Accept("FILTER"):
			filtered = true
			p.readVectorFilter()
		case p.Accept("YIELD_SCORE_AS"):
			p.vectorName = p.Text()
		case p.Accept("SHARD_K_RATIO"):
			p.Float(0, 1)
		default:
			return
		}
	}
}

// readVectorFilter reads "query" or "count query [option value ...]".
func (p *hybridParser) readVectorFilter() {
	p.filter = p.Text()
	if n, err := strconv.Atoi(p.filter); err == nil && n > 0 && n <= len(p.Rest) {
		p.filter, p.vectorOptions, p.Rest = p.Rest[0], append(p.vectorOptions, p.Rest[1:n]...), p.Rest[n:]
	}
}

func (p *hybridParser) readOption(option string) {
	switch option {
	case "COMBINE":
		if p.fusion.Linear = p.Accept("LINEAR"); !p.fusion.Linear && !p.Accept("RRF") {
			p.Unsupported("COMBINE " + p.Keyword())
		}
		if p.More() && strings.Trim(p.Rest[0], "0123456789") == "" { // go-redis omits a count of zero.
			p.Each(p.readCombination)
		}
		if p.Accept("YIELD_SCORE_AS") {
			p.fusedName = p.Text()
		}
	case "NOSORT": // Any order is allowed, including the sorted one.
	case "WITHCURSOR", "ADDSCORES", "DIALECT":
		p.Unsupported(option + " in FT.HYBRID")
	default:
		p.loads = p.loads || option == "LOAD"
		p.aggregateParser.readOption(option)
	}
}

func (p *hybridParser) readCombination(r *options.Reader) {
	switch option, f := r.Keyword(), &p.fusion; {
	case option == "WINDOW":
		p.window = r.Int(1, min(p.MaxResults, pipeline.Unlimited))
	case option == "YIELD_SCORE_AS":
		p.fusedName = r.Text()
	case option == "CONSTANT" && !f.Linear:
		f.Constant = r.Float(0, math.MaxFloat32)
	case option == "ALPHA" && f.Linear:
		f.Rankings[0].Weight = r.Float(0, math.MaxFloat32)
	case option == "BETA" && f.Linear:
		f.Rankings[1].Weight = r.Float(0, math.MaxFloat32)
	default:
		r.Unknown()
	}
}

func (p *hybridParser) parseCondition(source string) *query.Query {
	q, err := query.Parse(source, p.schema, p.query)
	if p.Fail(err); err == nil && len(q.Vectors) > 0 {
		p.Failf("Vector expressions are not allowed in the queries of FT.HYBRID: use its VSIM clause")
	}
	return q
}

// vectorQuery returns the query of the VSIM clause, unless there is an error.
func (p *hybridParser) vectorQuery() (*query.Query, *query.Vector) {
	q, f := p.parseCondition(p.filter), p.schema.Field(p.field)
	blob, defined := p.query.Params[strings.TrimPrefix(p.blob, "$")]
	switch {
	case f == nil || f.Type != schema.Vector:
		p.Failf("Expected a VECTOR field `%.80s`", p.field)
	case !defined || !strings.HasPrefix(p.blob, "$"):
		p.Failf("Invalid vector argument %.40q: use $name, and define it in PARAMS", p.blob)
	}
	if p.Err != nil {
		return nil, nil
	}
	v := &query.Vector{K: defaultK, Radius: -1}
	p.Fail(v.Bind(f, blob))
	p.readVectorOptions(v)
	if q.Vectors = []*query.Vector{v}; p.inRange {
		q.Restrict(&query.Node{Op: query.VectorRange, Vector: v})
	} else {
		q.KNN, v.K = v, min(v.K, p.window)
	}
	return q, v
}

func (p *hybridParser) readVectorOptions(v *query.Vector) {
	r := &options.Reader{Rest: p.vectorOptions}
	for r.More() {
		switch {
		case !p.inRange && r.Accept("K"):
			v.K = r.Count()
		case p.inRange && r.Accept("RADIUS"):
			v.Radius = r.Float(0, math.Inf(1))
		case r.Accept("YIELD_SCORE_AS"):
			p.vectorName = r.Text()
		case r.Accept("POLICY"):
			if v.Exact = r.Accept("ADHOC"); !v.Exact && !r.Accept("BATCHES") {
				r.Failf("Invalid POLICY %.40q: use ADHOC or BATCHES", r.Text())
			}
		default:
			v.ReadOption(r)
		}
	}
	switch p.Fail(r.Err); {
	case p.inRange && v.Radius < 0:
		p.Failf("Missing required argument RADIUS")
	case v.Name != "":
		p.Failf("FT.HYBRID does not return distances: use YIELD_SCORE_AS")
	}
}

// plan builds the steps that follow the fusion.
func (p *hybridParser) plan() {
	b := &builder{Plan: &p.Plan, r: p.Reader, schema: p.schema, names: map[string]int{}}
	b.hidden(pipeline.Column{}) // RankColumn.
	fused := b.hidden(pipeline.Column{Name: scoreProperty, Source: pipeline.FusedScore})
	b.add(pipeline.Step{Arrange: &pipeline.Arrange{By: []pipeline.Order{{Column: fused, Descending: true}}, Count: pipeline.Unlimited}})
	if !p.loads {
		b.show(b.stored(selection{name: schema.KeyProperty}))
		p.fusedName = cmp.Or(p.fusedName, scoreProperty)
	}
	for i, name := range []string{p.textName, p.vectorName, p.fusedName} {
		if _, taken := b.names[name]; taken || name != "" && p.schema.Field(name) != nil {
			p.Failf("Property `%.80s` already exists in schema or query: give the score another name", name)
		} else if name != "" {
			b.show(pipeline.Column{Name: name, Source: pipeline.TextScore + pipeline.Source(i)})
		}
	}
	if _, shown := b.names[scoreProperty]; !shown {
		b.names[scoreProperty] = fused
	}
	p.runSteps(b)
	if !slices.ContainsFunc(b.Steps, func(s pipeline.Step) bool { return s.Arrange != nil && s.Arrange.Count < pipeline.Unlimited }) && !p.limited {
		p.limit(b, 0, defaultRows)
	}
}

func (p *hybridParser) planRankings(nearby *query.Query, v *query.Vector) {
	p.Rankings = []*Request{
		p.ranking(p.Query, pipeline.Column{Source: pipeline.Score}),
		p.ranking(nearby, pipeline.Column{Source: pipeline.Distance, Vector: v}),
	}
	byText, byVector := &p.fusion.Rankings[0], &p.fusion.Rankings[1]
	byText.Steps, byText.Score = p.Rankings[0].Plan.Steps, func(score float64) float64 { return score }
	if !p.Query.Root.Ranks() && p.Scorer != DocScore && p.Scorer != Hamming {
		byText.Score = func(float64) float64 { return 0 } // A constant would outweigh the similarity.
	}
	byVector.Steps, byVector.Score = p.Rankings[1].Plan.Steps, func(distance float64) float64 { return 1 - distance/2 }
	if v.Field.Vector.Metric == vector.L2 {
		byVector.Score = func(distance float64) float64 { return 1 / (1 + distance) }
	}
	p.Plan.Fusion = &p.fusion
}

// ranking returns the request for the best rows of a query, with all columns that come from documents.
func (p *hybridParser) ranking(q *query.Query, by pipeline.Column) *Request {
	best := &pipeline.Arrange{By: []pipeline.Order{{Column: pipeline.RankColumn, Descending: by.Vector == nil}}, Count: p.window}
	if q.KNN != nil {
		best.Count = q.KNN.K
	}
	r := *p.Request
	r.Query, r.Plan = q, pipeline.Plan{Columns: slices.Clone(p.Plan.Columns), Steps: []pipeline.Step{{Arrange: best}}}
	for i := range r.Plan.Columns {
		c := &r.Plan.Columns[i]
		if c.Early = false; c.Source.IsScore() {
			c.Source = pipeline.Computed
		}
	}
	by.Early = true
	r.Plan.Columns[pipeline.RankColumn] = by
	return &r
}
