package search

import (
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/fsm/search/schema"
)

// FT.ALTER only appends fields, so an index keeps its contents and fills in the new fields in the
// background. Building a second index beside the first would need twice the memory, and would link
// all vectors again.

// successor returns the index for a later version of x's definition, or nil if that cannot use x's
// contents. Open Readers continue with x.
func (x *Index) successor(def catalog.Index) *Index {
	old := x.Def.Args
	if len(def.Args) < len(old) || !slices.Equal(def.Args[:len(old)], old) {
		return nil
	}
	if len(def.Args) == len(old) {
		x.adopt(def)
		return x
	}
	if _, err := schema.Extend(old, def.Args[len(old):]); err != nil || x.err != nil {
		return nil
	}
	// A new field may have a name that FILTER uses.
	sameSource := func(a, b schema.Location) bool { return a.Identifier == b.Identifier }
	if s, err := schema.Parse(def.Args); err != nil || !slices.EqualFunc(s.FilterInputs, x.Schema.FilterInputs, sameSource) {
		return nil
	}
	return x.contents.define(def)
}

// hasNewFields reports whether the fields that are being built affect a document. Usually, an
// application writes a field only after it has been added.
func (x *Index) hasNewFields(e *keyspace.Entry) bool {
	defer x.extractor.reset()
	c, ok := contentOf(x.Schema, &e.Value, x.now)
	if ok && c.hash == nil {
		c.budget = x.extractor.pathBudget(c.root)
	}
	return !ok || slices.ContainsFunc(x.Schema.Fields[x.complete:], func(f *schema.Field) bool {
		var v fieldValues
		return f.IndexMissing || x.extractor.readField(&c, f, &v) != nil || v.present
	})
}

// postsNewFields reports whether a document may have been indexed with the fields that are being built.
func (x *Index) postsNewFields(d *document) bool {
	return d.cells == nil || slices.ContainsFunc(x.Schema.Fields[x.complete:], func(f *schema.Field) bool {
		return len(d.field(f.Number)) > 0
	})
}

// CanAnswer reports whether the fields that a request reads from the index are complete.
func (x *Index) CanAnswer(req *request.Request) bool {
	if x.Built() || x.complete == 0 {
		return x.Built()
	}
	for _, c := range req.Plan.Columns {
		if c.Source == pipeline.SortKey && x.Lacks(c.Field) {
			return false
		}
	}
	return !x.lacksIn(req.Query.Root) &&
		!slices.ContainsFunc(req.Query.Vectors, func(v *query.Vector) bool { return x.Lacks(v.Field) }) &&
		!slices.ContainsFunc(req.Rankings, func(r *request.Request) bool { return !x.CanAnswer(r) })
}

// Lacks reports whether a field has yet to be built.
func (x *Index) Lacks(f *schema.Field) bool { return f != nil && f.Number >= x.complete }

func (x *Index) lacksIn(n *query.Node) bool {
	return x.Lacks(n.Field) || slices.ContainsFunc(n.Fields, x.Lacks) || slices.ContainsFunc(n.Children, x.lacksIn)
}
