// Package paged provides a byte array whose clones share memory until they are written.
//
// An array consists of groups of pages. The first write to a page after a clone copies the page and
// the tables above it. Immutable pages would need no ownership marks, but every write would then
// copy a page, and a Bloom filter writes to about ten pages for each item.
package paged

import (
	"encoding/binary"
	"iter"
	"slices"
	"sync/atomic"
)

// PageSize is the size in bytes of every page but the last.
const PageSize = 4096

const (
	groupPages = 64 // The number of bits in group.owned.
	groupSize  = groupPages * PageSize

	arrayCost = 104 // Bytes of an array with one group and one empty page.
	pageCost  = 25  // Bytes of the tables for each further page.
)

// An Array is a sequence of bytes. The zero value is empty. Reads and Clone may run concurrently.
type Array struct {
	groups []group
	size   int64
	shared atomic.Bool // A clone may use groups, so their ownership marks are not valid.
}

type group struct {
	pages [][]byte
	owned uint64 // A bit for each page that no clone uses. If none is set, a clone may use pages.
}

// New returns an array of size zero bytes. Pages are allocated separately, so that each can be
// freed.
func New(size int64) *Array {
	a := &Array{}
	for a.size < size {
		page := make([]byte, min(size-a.size, PageSize))
		clear(page) // The kernel counts a page against the memory limit only once it is written.
		a.addPage(page)
	}
	return a
}

// MemUsage estimates the memory of an array of size bytes.
func MemUsage(size int64) int64 { return arrayCost + size + size/PageSize*pageCost }

// Len returns the size in bytes.
func (a *Array) Len() int64 { return a.size }

// Clone returns a copy, in constant time.
func (a *Array) Clone() *Array {
	clone := &Array{groups: a.groups, size: a.size}
	a.shared.Store(true)
	clone.shared.Store(true)
	return clone
}

// Append adds a copy of b at the end.
func (a *Array) Append(b []byte) {
	if used := a.size % PageSize; used > 0 {
		n, page := min(int64(len(b)), PageSize-used), a.ownPage(a.size)
		*page, b = slices.Concat(*page, b[:n]), b[n:]
		a.size += n
	}
	for page := range slices.Chunk(b, PageSize) {
		a.addPage(slices.Clone(page))
	}
}

// View returns the bytes from an offset to the end of its page. The caller must not change them.
func (a *Array) View(offset int64) []byte {
	i := uint(offset)
	return a.groups[i/groupSize].pages[i/PageSize%groupPages][i%PageSize:]
}

// Edit is like View, but the caller may change the bytes until the next Clone or Append.
func (a *Array) Edit(offset int64) []byte { return (*a.ownPage(offset))[uint(offset)%PageSize:] }

// Uint32 returns element i of the array, viewed as little-endian 32-bit integers.
func (a *Array) Uint32(i int64) uint32 { return binary.LittleEndian.Uint32(a.View(4 * i)) }

// SetUint32 changes the element that Uint32 returns.
func (a *Array) SetUint32(i int64, n uint32) { binary.LittleEndian.PutUint32(a.Edit(4*i), n) }

// Uint64 returns element i of the array, viewed as little-endian 64-bit integers.
func (a *Array) Uint64(i int64) uint64 { return binary.LittleEndian.Uint64(a.View(8 * i)) }

// SetUint64 changes the element that Uint64 returns.
func (a *Array) SetUint64(i int64, n uint64) { binary.LittleEndian.PutUint64(a.Edit(8*i), n) }

// Parts yields the pages, which are read-only.
func (a *Array) Parts() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for offset := int64(0); offset < a.size; offset += PageSize {
			if !yield(a.View(offset)) {
				return
			}
		}
	}
}

func (a *Array) addPage(page []byte) {
	g := a.ownGroup(a.size / groupSize)
	g.owned |= 1 << len(g.pages)
	g.pages = append(g.pages, page)
	a.size += int64(len(page))
}

func (a *Array) ownPage(offset int64) *[]byte {
	g, i := a.ownGroup(offset/groupSize), uint(offset)/PageSize%groupPages
	if g.owned&(1<<i) == 0 {
		g.pages[i] = slices.Clone(g.pages[i])
		g.owned |= 1 << i
	}
	return &g.pages[i]
}

// ownGroup returns group i, which may be the next new one, with a page table that no clone uses.
func (a *Array) ownGroup(i int64) *group {
	if a.shared.Load() {
		a.groups = slices.Clone(a.groups)
		for j := range a.groups {
			a.groups[j].owned = 0
		}
		a.shared.Store(false)
	}
	if i == int64(len(a.groups)) {
		a.groups = append(a.groups, group{})
	}
	g := &a.groups[i]
	if g.owned == 0 {
		g.pages = slices.Clone(g.pages)
	}
	return g
}
