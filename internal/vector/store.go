package vector

// This file lays out the memory of a vector index: its vectors, and their nodes in the HNSW search
// graph. One writer adds vectors and one background worker links them, while searches read without
// a lock.
//
// Each ID names a slot: a vector, a node record and the bottom-layer links. Slots lie in segments
// that never move, whose capacity starts at 1 and doubles after every fourth segment. One growing
// array would have to be copied under running searches, and segments of a fixed size would be too
// large for a tiny index or need a growing directory.

import (
	"math"
	"math/bits"
	"sync/atomic"
	"unsafe"
)

// ID identifies a vector within an index. IDs are dense and are reused after Remove.
type ID uint32

// none is the absence of an ID.
const none ID = math.MaxUint32

// A link is an atomic reference to a slot. The zero value refers to none.
type link struct{ plusOne atomic.Uint32 }

func (l *link) get() ID   { return ID(l.plusOne.Load() - 1) }
func (l *link) set(id ID) { l.plusOne.Store(uint32(id + 1)) }

// A node is the fixed-size record of a slot.
type node struct {
	norm float64 // constant while the slot is in use

	// Written by the worker. Searches only read nextDuplicate.
	hash          uint64
	nextDuplicate link
	prevDuplicate ID
	inbound       uint32 // bottom-layer links from members to this node
	role          role
	level         uint8 // the highest layer that contains this node

	claimed   bool // only the worker may retire the slot; guarded by Index.mu
	queueNext ID   // guarded by the lock of the queue
}

const nodeBytes = int(unsafe.Sizeof(node{}))

type segment struct {
	first     ID
	mapped    bool
	vectors   []byte
	shared    []*byte // replaces vectors with Params.Shared
	nodes     []node
	links     []link
	flags     [flagCount][]atomic.Uint32
	pageUsers []uint32 // untrimmed slots on each page of vectors; nil on the heap
}

// A store holds the slots of an index. Only the writer adds slots.
type store struct {
	space
	vectorBytes int
	bottomLinks int // per slot
	memory      *memory
	blank       []byte // what trimmed slots refer to with Params.Shared

	slots    atomic.Uint32 // storing it publishes a new segment
	segments [120]*segment // enough for 32-bit IDs
}

// position returns the segment number of a slot, its offset there, and the segment's capacity.
func position(id ID) (number, offset, capacity int) {
	v := uint32(id) + 4
	shift := uint(bits.Len32(v)-3) & 31
	return int(shift*4) + int(v>>shift&3), int(v & (1<<shift - 1)), 1 << shift
}

func (s *store) locate(id ID) (*segment, int) {
	number, offset, _ := position(id)
	return s.segments[number], offset
}

func (s *store) node(id ID) *node {
	seg, i := s.locate(id)
	return &seg.nodes[i]
}

func (s *store) blob(id ID) []byte {
	seg, i := s.locate(id)
	return seg.blob(i, s.vectorBytes)
}

func (seg *segment) blob(i, size int) []byte {
	if seg.shared != nil {
		return unsafe.Slice(seg.shared[i], size)
	}
	return seg.vectors[i*size:][:size]
}

func (s *store) setBlob(id ID, blob []byte) {
	if seg, i := s.locate(id); s.Shared {
		seg.shared[i] = &blob[:s.vectorBytes][0]
	} else {
		copy(s.blob(id), blob)
	}
}

func (s *store) point(id ID) point {
	seg, i := s.locate(id)
	p := point{blob: seg.blob(i, s.vectorBytes)}
	if s.Metric == Cosine {
		p.norm = seg.nodes[i].norm
	}
	return p
}

// measure returns id with its distance from p.
func (s *store) measure(p point, id ID) Hit { return Hit{id, s.distance(p, s.point(id))} }

// recordBytes returns the size of a slot without its vector.
func (s *store) recordBytes() int { return nodeBytes + 4*s.bottomLinks }

// grow adds a slot.
func (s *store) grow() ID {
	id := ID(s.slots.Load())
	number, offset, capacity := position(id)
	if offset == 0 {
		s.segments[number] = s.newSegment(id, capacity)
	}
	if s.segments[number].mapped {
		s.memory.account(s.recordBytes())
	}
	s.slots.Add(1)
	return id
}

func (s *store) newSegment(first ID, capacity int) *segment {
	vectorBytes, words := (capacity*s.vectorBytes+7)&^7, (capacity+31)/32
	seg := &segment{first: first}
	if s.Shared {
		seg.shared, vectorBytes = make([]*byte, capacity), 0
	}
	pages := (vectorBytes + pageBytes - 1) / pageBytes
	size := vectorBytes + capacity*s.recordBytes() + 4*(int(flagCount)*words+pages)
	b, mapped := s.memory.allocate(size)
	seg.mapped = mapped
	seg.vectors = carve[byte](&b, vectorBytes)
	seg.nodes = carve[node](&b, capacity)
	seg.links = carve[link](&b, capacity*s.bottomLinks)
	for f := range seg.flags {
		seg.flags[f] = carve[atomic.Uint32](&b, words)
	}
	if mapped {
		seg.pageUsers = carve[uint32](&b, pages)
	}
	return seg
}

// pages returns the range of mapped pages that a slot's vector touches.
func (s *store) pages(id ID) (seg *segment, start, end int) {
	seg, i := s.locate(id)
	if seg.pageUsers == nil {
		return seg, 0, 0
	}
	return seg, i * s.vectorBytes / pageBytes, ((i+1)*s.vectorBytes-1)/pageBytes + 1
}

// usePagesLocked counts a new or trimmed slot as a user of its pages.
func (s *store) usePagesLocked(id ID) {
	seg, start, end := s.pages(id)
	for page := start; page < end; page++ {
		if seg.pageUsers[page]++; seg.pageUsers[page] == 1 {
			s.memory.account(pageBytes)
		}
	}
}

// releasePagesLocked undoes usePagesLocked and returns unused pages to the system.
func (s *store) releasePagesLocked(id ID) {
	if s.Shared {
		s.setBlob(id, s.blank)
		return
	}
	seg, start, end := s.pages(id)
	from, to := end, start
	for page := start; page < end; page++ {
		if seg.pageUsers[page]--; seg.pageUsers[page] == 0 {
			s.memory.account(-pageBytes)
			from, to = min(from, page), page+1
		}
	}
	// A partial last page also holds node records.
	if to = min(to, len(seg.vectors)/pageBytes); from < to {
		discard(seg.vectors[from*pageBytes : to*pageBytes])
	}
}
