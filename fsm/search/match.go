package search

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file finds the documents that match a query. Each clause is evaluated to a set, within the
// candidates that earlier clauses have left. Iterators would need less memory, but they would have to
// survive every change that writers make during a pause.

// A clause is the state of one node of the query.
type clause struct {
	*query.Node
	children []*clause
	matches  *roaring.Bitmap // Among the candidates with which it was evaluated, or nil.

	// These are for a Word.
	docs      *roaring.Bitmap // All visible documents that have it.
	idf       float64
	frequency float64 // In the document that was last scanned.
	positions []int   // Likewise.
	exact     *clause // The word without its other forms, if the score distinguishes them.
}

// An evaluation is one query on one Reader.
type evaluation struct {
	*Reader
	request *request.Request
	root    *clause
	clauses map[*query.Node]*clause
	vectors map[*query.Vector]*vectorSearch
	words   wordScanner
	counted []*clause // Those that Statistics counts.
}

func newEvaluation(r *Reader, req *request.Request) *evaluation {
	e := &evaluation{Reader: r, request: req, clauses: map[*query.Node]*clause{}, vectors: map[*query.Vector]*vectorSearch{}}
	for _, v := range req.Query.Vectors {
		e.vectors[v] = newVectorSearch(r, v)
	}
	e.words.schema = r.x.Schema
	if e.root = e.prepare(req.Query.Root); req.NeedsStatistics() {
		e.prepareScoring()
	}
	return e
}

func (e *evaluation) prepare(n *query.Node) *clause {
	c := &clause{Node: n}
	if e.clauses[n] = c; n.Op == query.Word {
		c.docs = e.retain(e.withTerms(c, n.Fields, e.visible))
	}
	for _, child := range n.Children {
		c.children = append(c.children, e.prepare(child))
	}
	return c
}

// retain charges the query for a set that it has computed.
func (e *evaluation) retain(set *roaring.Bitmap) *roaring.Bitmap {
	e.m.Keep(int(set.GetSizeInBytes()))
	e.m.Work(bitmapWork(set))
	return set
}

// withTerms returns the documents that have a word or tag that matches one of the clause's patterns.
func (e *evaluation) withTerms(c *clause, fields []*schema.Field, within *roaring.Bitmap) *roaring.Bitmap {
	if !e.faded {
		return e.listedUnder(c, fields, within)
	}
	found := roaring.New()
	for i, f := range fields {
		found.Or(e.unexpired(f, e.listedUnder(c, fields[i:i+1], within)))
	}
	return found
}

// listedUnder is like withTerms, but includes expired fields.
func (e *evaluation) listedUnder(c *clause, fields []*schema.Field, within *roaring.Bitmap) *roaring.Bitmap {
	const lookupWork = 8
	found := union{size: e.size}
	for _, f := range fields {
		for _, p := range c.Patterns {
			if !e.m.Work(lookupWork) {
				return roaring.New()
			}
			expansions := 0
			e.x.fields[f.Number].(*dictionary).expand(&e.m, p, func(t *term) {
				if expansions++; p.Match > query.Stemmed && expansions > e.request.MaxExpansions {
					e.m.Fail(fmt.Errorf("Max prefix expansions limit was reached: %.40q matches more than %d terms. "+
						"Use a longer pattern, or raise search-max-prefix-expansions", p.Text, e.request.MaxExpansions))
				}
				if c.Op == query.Word {
					e.words.watch(&e.m, f, t.number, c)
				}
				e.m.Work(found.addSet(&t.docs))
			})
		}
	}
	return found.within(within)
}

// matchAll returns the results of the query.
func (e *evaluation) matchAll() *roaring.Bitmap {
	matches := e.served(e.match(e.root, e.visible))
	if knn := e.request.Query.KNN; knn != nil {
		return e.vectors[knn].nearest(e.unexpired(knn.Field, matches))
	}
	return matches
}

// match returns the documents of within that satisfy a clause. Neither set may be changed.
func (e *evaluation) match(c *clause, within *roaring.Bitmap) *roaring.Bitmap {
	if c.matches = within; !within.IsEmpty() && e.m.Work(1) {
		c.matches = e.retain(e.evaluate(c, within))
	}
	return c.matches
}

func (e *evaluation) evaluate(c *clause, within *roaring.Bitmap) *roaring.Bitmap {
	switch c.Op {
	case query.Everything:
		return within
	case query.And:
		return e.intersect(c, within)
	case query.Or:
		found := roaring.New()
		for _, child := range c.children {
			found.Or(e.match(child, within))
			e.m.Work(bitmapWork(found))
		}
		return found
	case query.Not:
		return roaring.AndNot(within, e.match(c.children[0], within))
	case query.Optional:
		e.match(c.children[0], within)
		return within
	case query.Word:
		return roaring.And(c.docs, within)
	case query.Tags:
		return e.withTerms(c, []*schema.Field{c.Field}, within)
	case query.Range:
		return e.unexpired(c.Field, e.inRange(c.Node, within))
	case query.Radius:
		return e.unexpired(c.Field, e.inCircle(c.Node, within))
	case query.IsMissing:
		return roaring.AndNot(within, e.unexpired(c.Field, roaring.AndNot(within, e.x.missing[c.Field.Number])))
	case query.VectorRange:
		return e.vectors[c.Vector].inRange(within)
	case query.Keys:
		return e.withKeys(c.Patterns, within)
	default:
		return roaring.New()
	}
}

// effort orders clauses, so that those which benefit most from fewer candidates come last.
func (c *clause) effort() int {
	effort := 1 + slices.Index([]query.Op{query.Range, query.Not, query.Radius, query.VectorRange, query.Optional}, c.Op)
	for _, child := range c.children {
		effort = max(effort, child.effort())
	}
	return effort
}

func (e *evaluation) intersect(c *clause, within *roaring.Bitmap) *roaring.Bitmap {
	efforts := make(map[*clause]int, len(c.children))
	for _, child := range c.children {
		efforts[child] = child.effort()
	}
	order := func(a, b *clause) int { return cmp.Compare(efforts[a], efforts[b]) }
	for _, child := range slices.SortedStableFunc(slices.Values(c.children), order) {
		within = e.match(child, within)
	}
	if c.Slop < 0 && !c.InOrder || e.x.Schema.NoOffsets {
		return within
	}
	return e.filter(within, func(d *document) bool {
		e.words.scan(&e.m, d)
		return c.isNear(&e.m, d)
	})
}

func (e *evaluation) withKeys(keys []query.Pattern, within *roaring.Bitmap) *roaring.Bitmap {
	found, changed := union{size: e.size}, map[string]bool{}
	for i := 0; i < len(keys) && e.m.Work(2); i++ {
		if d := e.x.byKey[keys[i].Text]; d != nil && d.born <= e.version {
			found.add(d.number)
		} else if e.x.version != e.version {
			changed[keys[i].Text] = true
		}
	}
	if len(changed) > 0 { // Their visible versions, if any, are among the retired ones.
		for _, d := range slices.Clone(e.x.retired) {
			if e.m.Work(1) && changed[d.key] && d.died > e.version {
				found.add(d.number)
			}
		}
	}
	return found.within(within)
}
