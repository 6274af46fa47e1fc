package vsetcmd

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/vsetcmd/filter"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/vector"
	"github.com/quorate/quorate/internal/vector/vectorset"
	"github.com/quorate/quorate/rules"
)

// This file implements nearest-neighbor searches in a vector set. A search either scans all
// elements, which is exact, or follows an HNSW graph, keeping EF candidates. Each replica builds
// its own graph, so those results can differ. Scripts and log entries must be deterministic, and
// therefore always scan.

const (
	defaultCount    = 10
	defaultSearchEF = 100
)

// A search is a parsed VSIM or VLINKS.
type search struct {
	point                      vector.Point
	count, ef                  int
	epsilon                    float64
	filter                     *filter.Filter
	filterEF                   int
	exact                      bool
	withScores, withAttributes bool
	linksOf                    *vectorset.Element // Set for VLINKS.
}

// similar implements VSIM.
func similar(c *call.ReadCall) {
	s, ok := find(c)
	if !ok {
		return
	}
	if s == nil {
		c.Array(0)
		return
	}
	p := parser{rest: c.Args[2:]}
	q := search{point: p.point(s), count: defaultCount, ef: defaultSearchEF, epsilon: 1}
	for p.more() {
		q.parseOption(&p, s, c.Level())
	}
	if !failed(c, p.failure) {
		q.start(c, s)
	}
}

// links implements VLINKS. It replies with one layer that has the M nearest elements. The actual
// links would differ between replicas, and a small set or a new element has none.
func links(c *call.ReadCall) {
	p := parser{rest: c.Args[3:]}
	withScores := p.flag("WITHSCORES")
	if p.more() {
		c.Error(errArity("VLINKS"))
	} else if s, e := findElement(c); e != nil {
		q := search{point: e.Point, count: s.m, ef: defaultSearchEF, epsilon: 1, withScores: withScores, linksOf: e}
		q.start(c, s)
	}
}

// point consumes the element or vector to search for.
func (p *parser) point(s *set) (none vector.Point) {
	if p.option("ELE") {
		if e := s.element(p.next()); e != nil {
			return e.Point
		}
		p.fail("ERR element not found in set")
		return none
	}
	switch v := p.vector(); {
	case p.failure != "":
	case len(v) == s.dim || len(v) == s.inputDim:
		if e, ok := s.quantize(v); ok {
			return e.Point
		}
		p.fail(errVector)
	case s.inputDim != 0:
		p.fail(errInputDimension(len(v), s.inputDim))
	default:
		p.fail(errDimension(len(v), s.dim))
	}
	return none
}

func (q *search) parseOption(p *parser, s *set, level rules.Level) {
	switch {
	case p.flag("WITHSCORES"):
		q.withScores = true
	case p.flag("WITHATTRIBS"):
		q.withAttributes = true
	case p.flag("TRUTH"):
		q.exact = true
	case p.flag("NOTHREAD"): // The connection's own goroutine runs every search.
	case p.option("COUNT"):
		q.count = p.integer(1, math.MaxInt64, "ERR invalid COUNT")
	case p.option("EF"):
		q.ef = p.integer(1, maxEF, errEF)
	case p.option("FILTER-EF"):
		q.filterEF = p.integer(1, math.MaxInt64, "ERR invalid FILTER-EF")
	case p.option("EPSILON"):
		var ok bool
		if q.epsilon, ok = keyspace.ParseFloat(p.next()); !ok || q.epsilon <= 0 {
			p.fail("ERR invalid EPSILON")
		}
	case p.option("FILTER"):
		var err error
		if q.filter, err = compileFilter(string(p.next()), s, level); err != nil {
			p.fail("ERR " + err.Error())
		}
	default:
		p.fail("ERR syntax error in VSIM command")
	}
}

// compileFilter gives a filter a budget of steps that grows with the set. The steps depend on the
// level, because scripts pay for them.
func compileFilter(text string, s *set, level rules.Level) (*filter.Filter, error) {
	const baseSteps, factor = 1 << 24, 32
	steps := baseSteps + int64(s.MemUsage())
	if !level.Has(rules.SearchAsInRedis) {
		return filter.Compile(text, steps)
	}
	f, err := filter.Compile(text, factor*steps)
	if err == nil {
		f.IndexLists()
	}
	return f, err
}

// start uses the graph only where the reply cannot influence replicated state.
func (q *search) start(c *call.ReadCall, s *set) {
	if s.track(c); !c.MayDiffer() {
		q.run(c, s, s.Scan)
	} else if !call.FinishUnlocked(c, c.Args[1], s, q.runLocally) {
		q.runLocally(c, s)
	}
}

func (q *search) runLocally(c *call.ReadCall, s *set) {
	if q.exact {
		q.run(c, s, s.Scan)
	} else {
		q.run(c, s, func(query vectorset.Query) []vectorset.Match { return s.Search(query, q.ef) })
	}
}

func (q *search) accepts(e *vectorset.Element) bool {
	return e != q.linksOf && (q.filter == nil || q.filter.Matches(e.Attributes))
}

func (q *search) run(c *call.ReadCall, s *set, nearest func(vectorset.Query) []vectorset.Match) {
	query := vectorset.Query{Point: q.point, Count: q.count}
	// A low FILTER-EF asks for no more effort than a search without a filter takes.
	filterLast := q.filterEF > 0 && q.filterEF <= q.ef && !q.exact
	if filterLast {
		query.Count = max(q.count, q.filterEF)
	} else if q.filter != nil || q.linksOf != nil {
		query.Accept = q.accepts
	}
	matches := slices.DeleteFunc(nearest(query), func(m vectorset.Match) bool {
		return 1-s.score(m.Distance) > q.epsilon || filterLast && !q.accepts(m.Element)
	})
	if q.filter != nil {
		if c.AddWork(q.filter.Spent()); q.filter.Exhausted() {
			c.Error(errFilterCost)
			return
		}
	}
	q.reply(c, s, matches[:min(q.count, len(matches))])
}

func (q *search) reply(c *call.ReadCall, s *set, matches []vectorset.Match) {
	if q.linksOf != nil {
		c.Array(1)
	}
	both := q.withScores && q.withAttributes
	switch {
	case both && c.Proto != 3:
		c.Array(3 * len(matches))
	case q.withScores || q.withAttributes:
		c.Map(len(matches))
	default:
		c.Array(len(matches))
	}
	for _, m := range matches {
		c.BulkString(m.Name)
		if both && c.Proto == 3 {
			c.Array(2)
		}
		if q.withScores {
			replyDouble(c, s.score(m.Distance))
		}
		if q.withAttributes {
			replyAttributes(c, m.Element)
		}
	}
}
