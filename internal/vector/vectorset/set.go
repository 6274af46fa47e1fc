package vectorset

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/vector"
)

// This file holds the content of a vector set, the value type of VADD and VSIM. The elements are in
// an immutable tree, so snapshots and rollback can clone a set in constant time. A large set also
// has an HNSW graph for approximate searches, which is only a cache (track.go).

// An Element is a named vector. It is immutable once it is in a Set.
type Element struct {
	Name       string
	Point      vector.Point
	Attributes string
	// Norm and Range let the caller undo normalization and quantization. Searches ignore them.
	Norm, Range float32
}

func (e *Element) sameVector(other *Element) bool {
	return e != nil && other != nil && bytes.Equal(e.Point.Blob(), other.Point.Blob())
}

// A Set holds elements with distinct names. Put and Remove need exclusive access. All other methods
// may run concurrently.
type Set struct {
	content
	id     uint64                 // Distinguishes a set from its clones.
	handle atomic.Pointer[handle] // Nil without a graph.
}

type content struct {
	space      *vector.Space
	root       *tree
	bytes      int
	attributed int
}

// setBytes and elementBytes include the tree nodes, but not strings and vectors.
const setBytes, elementBytes = 192, 120

// New returns an empty set. The space's M and EFConstruction apply to its graph.
func New(space *vector.Space) *Set { return newSet(content{space: space}) }

var lastID atomic.Uint64

func newSet(c content) *Set { return &Set{content: c, id: lastID.Add(1)} }

// Of returns the set of the elements, which it sorts. It returns false if a name occurs twice.
func Of(space *vector.Space, elements []*Element) (*Set, bool) {
	slices.SortFunc(elements, func(a, b *Element) int { return strings.Compare(a.Name, b.Name) })
	s := newSet(content{space: space, root: treeOf(elements)})
	for i, e := range elements {
		if i > 0 && e.Name == elements[i-1].Name {
			return nil, false
		}
		s.count(e, 1)
	}
	return s, true
}

// Clone returns an independent copy in constant time.
func (s *Set) Clone() *Set {
	clone := newSet(s.content)
	clone.handle.Store(s.handle.Load())
	return clone
}

// Space returns the space of the set's points.
func (s *Set) Space() *vector.Space { return s.space }

// Len returns the number of elements.
func (s *Set) Len() int { return s.root.len() }

// Attributed returns the number of elements that have attributes.
func (s *Set) Attributed() int { return s.attributed }

// MemUsage estimates the set's size in bytes, with a complete graph. It depends only on the content.
func (s *Set) MemUsage() int {
	if s.Len() < MinGraphLen {
		return setBytes + s.bytes
	}
	return setBytes + s.bytes + s.Len()*(nodeBytes+s.space.M*bytesPerM)
}

// Get returns the element with the given name, or nil.
func (s *Set) Get(name string) *Element { return s.root.get(name) }

// At returns an element by its rank in the order of names, where 0 <= rank < Len.
func (s *Set) At(rank int) *Element { return s.root.at(rank) }

// From iterates in order over the elements whose names are at least the given one.
func (s *Set) From(name string) iter.Seq[*Element] {
	return func(yield func(*Element) bool) { s.root.ascend(name, yield) }
}

// Put adds or replaces an element.
func (s *Set) Put(e Element) {
	if old := s.Get(e.Name); old != nil {
		s.count(old, -1)
		if e.sameVector(old) {
			e.Name, e.Point = old.Name, old.Point // Keep sharing their storage.
		}
	}
	s.count(&e, 1)
	s.root = s.root.with(&e)
}

// Remove deletes an element, and reports whether it existed.
func (s *Set) Remove(name string) bool {
	old := s.Get(name)
	if old != nil {
		s.count(old, -1)
		s.root = s.root.without(name)
	}
	return old != nil
}

func (s *Set) count(e *Element, sign int) {
	s.bytes += sign * (elementBytes + len(e.Name) + len(e.Point.Blob()) + len(e.Attributes))
	if e.Attributes != "" {
		s.attributed += sign
	}
}
