package search

import (
	"slices"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/schema"
)

// A highlighter applies HIGHLIGHT and SUMMARIZE. It takes the matching words from the index, so stems,
// patterns and synonyms count exactly as they do in the query.
type highlighter struct {
	*evaluation
	wanted       map[*clause]bool // The words that are not negated.
	byIdentifier map[string]*schema.Field
}

func (e *evaluation) highlight(rows []*pipeline.Row) {
	h := highlighter{e, map[*clause]bool{}, map[string]*schema.Field{}}
	for _, word := range e.root.Words() {
		h.wanted[e.clauses[word]] = true
	}
	for _, f := range slices.Backward(e.x.Schema.Fields) {
		if e.request.Excerpts[f] != nil {
			h.byIdentifier[f.Identifier] = f
		}
	}
	for _, row := range rows {
		for _, i := range e.request.Plan.Output {
			v := &row.Values[i]
			h.format(row.Doc, e.request.Plan.Columns[i].Field, v)
			for pair := range slices.Chunk(v.Items, 2) { // The fields of a whole hash.
				h.format(row.Doc, h.byIdentifier[pair[0].Str], &pair[1])
			}
		}
	}
}

func (h highlighter) format(doc uint32, f *schema.Field, v *expr.Value) {
	if style := h.request.Excerpts[f]; h.m.Work(1) && style != nil && v.Kind == expr.String {
		formatted := style.Format(&h.m, v.Str, h.hits(*h.x.docs.at(doc), f))
		h.m.Keep(len(formatted) - len(v.Str))
		v.Str = formatted
	}
}

// hits returns the words of a document's field that the query asks for.
func (h highlighter) hits(d *document, f *schema.Field) map[string]bool {
	if f.Number >= len(h.words.fields) || h.words.fields[f.Number] == nil {
		return nil
	}
	hits := map[string]bool{}
	for _, cell := range d.field(f.Number) {
		clauses := h.words.fields[f.Number].clauses[cell]
		if h.m.Work(1+len(clauses)) && slices.ContainsFunc(clauses, func(c *clause) bool { return h.wanted[c] }) {
			hits[(*h.x.fields[f.Number].(*dictionary).terms.at(cell)).text] = true
		}
	}
	return hits
}
