package sample

import (
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
)

const (
	pageLen     = 32 // Elements in a full page.
	arrayCost   = 64 // Bytes of an array without its elements.
	elementCost = 16 // Bytes of an element without its text.
)

// array is a non-empty sequence of strings.
//
// Pages are immutable: a write replaces its page with a copy. Clones can therefore share them.
// Marking pages as shared would save most of the copies, but the marks would have to be atomic,
// because concurrent readers may call Clone.
type array struct {
	typ   *keyspace.ObjectType
	pages [][]string // All but the last are full.
	len   int
	bytes int // The total length of the elements.
}

// Type implements keyspace.Object.
func (a *array) Type() *keyspace.ObjectType { return a.typ }

// MemUsage implements keyspace.Object. It uses lengths, because capacities differ between replicas.
func (a *array) MemUsage() int { return arrayCost + a.len*elementCost + a.bytes }

// Clone implements keyspace.Object. It copies only the list of pages.
func (a *array) Clone() keyspace.Object {
	clone := *a
	clone.pages = slices.Clone(a.pages)
	return &clone
}

// set stores a copy of element at index i, which is at most a.len.
func (a *array) set(i int, element []byte) {
	if i == len(a.pages)*pageLen {
		a.pages = append(a.pages, nil)
	}
	page := slices.Clone(a.pages[i/pageLen])
	if i == a.len {
		page = append(page, "")
		a.len++
	}
	a.bytes += len(element) - len(page[i%pageLen])
	page[i%pageLen] = string(element)
	a.pages[i/pageLen] = page
}

func (a *array) at(i int) string { return a.pages[i/pageLen][i%pageLen] }
