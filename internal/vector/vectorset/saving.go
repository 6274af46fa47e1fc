package vectorset

// The HNSW search graph of a vector set is slow to build, so package store saves it in a file for
// the next start. This file gives it access to the graphs, and a way to match files to sets.
//
// A saved graph is found by a signature of its set's vectors. The key would not do: it is unknown
// while a set is decoded, and it changes with RENAME, COPY and SWAPDB. An ID inside the value would
// make the payloads of equal sets differ.

import (
	"fmt"
	"runtime"
	"sync"
	"weak"

	"github.com/zeebo/xxh3"

	"github.com/quorate/quorate/internal/vector"
)

// A Graph gives a callback exclusive access for saving or loading an index. The callback must not
// retain the index, which keeps the vectors of a deleted set alive.
type Graph struct {
	ID    uint64 // Unique within the process.
	Index *vector.Index

	params vector.Params
	root   *tree
}

func (g *graph) describe() Graph { return Graph{g.id, g.index, g.params, g.target.Load()} }

// registry holds a weak.Pointer[graph] for each ID.
var registry sync.Map

func register(g *graph) {
	registry.Store(g.id, weak.Make(g))
	runtime.AddCleanup(g, func(id uint64) { registry.Delete(id) }, g.id)
}

// EachGraph visits the graphs of the process, including those that the garbage collector has not
// found to be unused yet.
func EachGraph(visit func(Graph)) {
	for _, p := range registry.Range {
		if g := p.(weak.Pointer[graph]).Value(); g != nil && !g.abandoned.Load() {
			g.pauseFor(visit)
		}
	}
}

func (g *graph) pauseFor(visit func(Graph)) {
	g.workMu.Lock()
	defer g.workMu.Unlock()
	visit(g.describe())
}

// A Signature is a MinHash of a set's vectors and parameters, in hexadecimal digits. Each of its
// parts is equal for two sets with a probability of about the share of vectors that they have in common.
type Signature string

const signatureParts, partDigits = 12, 8

// Signature reads all vectors.
func (g Graph) Signature() (s Signature) {
	var highest [signatureParts]uint64
	p := g.params
	seed := xxh3.HashString(fmt.Sprint(int(p.Type), p.Dim, p.M, p.EFConstruction))
	g.root.ascend("", func(e *Element) bool {
		h := xxh3.HashSeed(e.Point.Blob(), seed)
		highest[h%signatureParts] = max(highest[h%signatureParts], h)
		return true
	})
	for _, h := range highest {
		s += Signature(fmt.Sprintf("%0*x", partDigits, uint32(h^seed)))
	}
	return s
}

// Overlap returns the number of equal parts. other may be any string.
func (s Signature) Overlap(other Signature) (n int) {
	for i := 0; i < len(s) && len(s) == len(other); i += partDigits {
		if s[i:i+partDigits] == other[i:i+partDigits] {
			n++
		}
	}
	return n
}
