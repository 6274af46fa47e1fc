package search

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/tidwall/btree"
)

// This file has the data structures that search indexes share. An index identifies documents by
// small numbers, and keeps a set of them for each word or tag. A query counts its units of work,
// and pauses at intervals to let writes run, so a structure may change while a query traverses it.

const pageSize = 4096

// A table is an array that grows without copying more than a page, and can reuse its positions.
type table[T any] struct {
	pages [][]T
	size  uint32
	free  []uint32
}

// at returns a pointer that is valid until the table grows.
func (t *table[T]) at(i uint32) *T { return &t.pages[i/pageSize][i%pageSize] }

// add returns an unused position.
func (t *table[T]) add() uint32 {
	if last := len(t.free) - 1; last >= 0 {
		i := t.free[last]
		t.free = t.free[:last]
		return i
	}
	if t.size%pageSize == 0 {
		t.pages = append(t.pages, nil)
	}
	var zero T
	t.pages[t.size/pageSize] = append(t.pages[t.size/pageSize], zero)
	t.size++
	return t.size - 1
}

func (t *table[T]) remove(i uint32) {
	var zero T
	*t.at(i), t.free = zero, append(t.free, i)
}

// A docSet holds document numbers. Most words and many tags occur in only a few documents, for which a
// bitmap would take several times the memory of a slice.
type docSet struct {
	few  []uint32 // Sorted.
	many *roaring.Bitmap
}

const maxFew = 512

func (s *docSet) add(doc uint32) {
	if s.many != nil {
		s.many.Add(doc)
	} else if i, found := slices.BinarySearch(s.few, doc); !found {
		if s.few = slices.Insert(s.few, i, doc); len(s.few) > maxFew {
			s.few, s.many = nil, roaring.BitmapOf(s.few...)
		}
	}
}

func (s *docSet) remove(doc uint32) {
	if s.many != nil {
		s.many.Remove(doc)
	} else if i, found := slices.BinarySearch(s.few, doc); found {
		s.few = slices.Delete(s.few, i, i+1)
	}
}

func (s *docSet) empty() bool { return len(s.few) == 0 && (s.many == nil || s.many.IsEmpty()) }

// A union collects document numbers in any order. Inserting them into a compressed bitmap is slow, so
// it switches to a plain one once there are many.
type union struct {
	sparse roaring.Bitmap
	added  uint32
	dense  []uint64
	size   uint32 // Larger numbers are ignored.
}

func (u *union) add(doc uint32) {
	switch u.added++; {
	case doc >= u.size:
	case u.dense != nil:
		u.dense[doc/64] |= 1 << (doc % 64)
	default:
		if u.sparse.Add(doc); u.added > maxFew+u.size/1024 {
			u.dense = make([]uint64, u.size/64+1)
		}
	}
}

// addSet returns the units of work that it has done.
func (u *union) addSet(s *docSet) int {
	if s.many != nil {
		u.sparse.Or(s.many)
		return bitmapWork(&u.sparse)
	}
	for _, doc := range s.few {
		u.add(doc)
	}
	return 1 + len(s.few)/8
}

// within returns the collected numbers that are also in limit.
func (u *union) within(limit *roaring.Bitmap) *roaring.Bitmap {
	if u.dense != nil {
		u.sparse.Or(roaring.FromDense(u.dense, true))
	}
	return roaring.And(&u.sparse, limit)
}

// bitmapWork estimates the units of work for one operation on a bitmap.
func bitmapWork(b *roaring.Bitmap) int { return 1 + int(b.GetSizeInBytes()/64) }

// A tree holds a B-tree, which itemsOf returns. Its type is hidden because the compiler generates all
// methods of a generic type again in each package that can reach it through fields or methods. For
// this large type, that would be most of the server.
type tree[T any] struct{ btree any }

func newTree[T any](less func(a, b T) bool) tree[T] {
	return tree[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

func itemsOf[T any](t tree[T]) *btree.BTreeG[T] { return t.btree.(*btree.BTreeG[T]) }

// ascend visits the items of a tree from pivot on, until visit returns false. The tree may change during
// visit. All items that remain in it are still visited once.
func ascend[T any](t tree[T], pivot T, visit func(T) bool) {
	var buffer [256]T
	for size := 4; ; size = min(4*size, len(buffer)) {
		batch, more := buffer[:0], false
		itemsOf(t).Ascend(pivot, func(item T) bool {
			if more = len(batch) == size; more {
				pivot = item
			} else {
				batch = append(batch, item)
			}
			return !more
		})
		for _, item := range batch {
			if !visit(item) {
				return
			}
		}
		if !more {
			return
		}
	}
}
