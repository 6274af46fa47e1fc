package query

import (
	"fmt"
	"math"

	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file parses the vector clauses of a search query. "*=>[KNN 10 @v $blob]" selects the ten
// documents nearest to a vector, and "@v:[VECTOR_RANGE 0.5 $blob]" all within a distance. The
// vector is binary, so the query names it as a parameter, whose value comes from PARAMS.

// knn parses "KNN k @field $blob [option value ...] ]" and its attributes.
func (p *parser) knn() {
	p.needDialect2("a vector query")
	p.expect("KNN")
	v := &Vector{}
	p.option("KNN", func(r *options.Reader) {
		r.Keyword()
		v.K = r.Count()
	})
	p.expect("@")
	p.vector(v, p.field())
	v.Name, p.query.KNN = "__"+v.Field.Name+"_score", v
	for p.err == nil && !p.accept("]") {
		p.option(p.word(), v.ReadOption)
	}
	if p.acceptAll("=>", "{") {
		p.attributes(v.ReadOption)
	}
}

// vectorRange parses "radius $blob ]".
func (p *parser) vectorRange(f *schema.Field) *Node {
	p.needDialect2("a vector query")
	n := p.node(VectorRange)
	n.Vector = &Vector{}
	p.option("VECTOR_RANGE", func(r *options.Reader) {
		r.Keyword()
		n.Vector.Radius = r.Float(0, math.Inf(1))
	})
	p.vector(n.Vector, f)
	p.expect("]")
	return n
}

// vector parses the parameter that has the query vector.
func (p *parser) vector(v *Vector, f *schema.Field) {
	p.on(f, schema.Vector, &Node{})
	p.expect("$")
	blob := p.param()
	if v.Field, p.query.Vectors = f, append(p.query.Vectors, v); p.err != nil {
		return
	}
	if err := v.Bind(f, blob); err != nil {
		p.fail(err)
	}
}

// Bind sets the field, its defaults and the query vector, which it validates.
func (v *Vector) Bind(f *schema.Field, blob string) error {
	const prefix = "Error parsing vector similarity query: "
	v.Field, v.Blob, v.EF, v.Epsilon = f, blob, f.EFRuntime, f.Epsilon
	if want := f.Vector.Dim * f.Vector.Type.Size(); len(blob) != want {
		return fmt.Errorf(prefix+"query vector blob size (%d) does not match index's expected size (%d)", len(blob), want)
	}
	if err := f.Vector.Check([]byte(blob)); err != nil {
		return fmt.Errorf(prefix+"%w", err)
	}
	return nil
}

// ReadOption reads one option and its value.
func (v *Vector) ReadOption(r *options.Reader) {
	switch r.Keyword() {
	case "AS", "YIELD_DISTANCE_AS":
		v.Name = r.Text()
	case "EF_RUNTIME":
		v.EF = r.Int(1, math.MaxInt32)
	case "EPSILON":
		v.Epsilon = r.Float(0, math.MaxFloat32)
	case "HYBRID_POLICY":
		if v.Exact = r.Accept("ADHOC_BF"); !v.Exact && !r.Accept("BATCHES") {
			r.Failf("invalid hybrid policy %.40q: use ADHOC_BF or BATCHES", r.Text())
		}
	case "BATCH_SIZE": // The graph search applies the filter itself, and needs no batches.
		r.Int(1, math.MaxInt32)
	case "SHARD_K_RATIO": // It allows shards to return fewer than k rows, which they never do.
		r.Float(0, 1)
	default:
		r.Unknown()
	}
}
