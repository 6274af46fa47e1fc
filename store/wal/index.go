package wal

import "iter"

// entryLocation is where an entry's record lies.
type entryLocation struct {
	seg  *segment
	off  int64  // in the segment
	size int32  // of the record
	sum  uint32 // of the record; see damage.go
}

// An index has the locations of one group's entries, without a gap. If it is empty, first is 0.
//
// The log of a large shard has many millions of entries, and all shards wait while an index is in use.
// It is therefore divided into chunks, whose summaries spare most of the copying and searching.
type index struct {
	first, count uint64
	chunks       []*indexChunk // Each starts at a multiple of chunkEntries.
}

const chunkEntries = 512

type indexChunk struct {
	locations [chunkEntries]entryLocation
	bytes     int64
	oldest    uint64 // No entry is in a segment that begins before this batch.
}

func (x *index) last() uint64 { return max(x.first+x.count, 1) - 1 }

func (x *index) chunk(i uint64) *indexChunk { return x.chunks[i/chunkEntries-x.first/chunkEntries] }

func (x *index) get(i uint64) (entryLocation, bool) {
	if i-x.first >= x.count {
		return entryLocation{}, false
	}
	return x.chunk(i).locations[i%chunkEntries], true
}

// set replaces the location of entry i. Either location may be zero.
func (x *index) set(i uint64, p entryLocation) {
	c := x.chunk(i)
	old := &c.locations[i%chunkEntries]
	if old.seg != nil {
		old.seg.live -= int64(old.size)
	}
	if p.seg != nil {
		p.seg.live += int64(p.size)
		c.oldest = min(c.oldest, p.seg.first)
	}
	c.bytes += int64(p.size - old.size)
	*old = p
}

// put adds entry i as the last one: those behind it are gone. An entry that
// doesn't follow begins the log anew, as after an installed snapshot.
func (x *index) put(i uint64, p entryLocation) {
	if i-x.first <= x.count {
		x.truncate(i)
	} else {
		x.clear()
	}
	if x.count == 0 {
		x.first = i
	}
	if x.count == 0 || i%chunkEntries == 0 {
		x.chunks = append(x.chunks, &indexChunk{oldest: p.seg.first})
	}
	x.count++
	x.set(i, p)
}

// move notes that entry i now lies elsewhere.
func (x *index) move(i uint64, p entryLocation) {
	if _, ok := x.get(i); ok {
		x.set(i, p)
	}
}

// truncate forgets entries from i on.
func (x *index) truncate(i uint64) {
	for ; x.count > 0 && x.last() >= i; x.count-- {
		if x.set(x.last(), entryLocation{}); x.last()%chunkEntries == 0 {
			n := len(x.chunks) - 1
			x.chunks[n], x.chunks = nil, x.chunks[:n]
		}
	}
	if x.count == 0 {
		*x = index{}
	}
}

// trim forgets entries up to i.
func (x *index) trim(i uint64) {
	for ; x.count > 0 && x.first <= i; x.count-- {
		x.set(x.first, entryLocation{})
		if x.first++; x.first%chunkEntries == 0 {
			x.chunks[0], x.chunks = nil, x.chunks[1:]
		}
	}
	if x.count == 0 {
		*x = index{}
	}
}

func (x *index) clear() { x.truncate(0) }

// bytes returns the size of the records of entries first to last.
func (x *index) bytes(first, last uint64) (sum int64) {
	for i := max(first, x.first); i <= last && i-x.first < x.count; {
		if c := x.chunk(i); i%chunkEntries == 0 && last-i >= chunkEntries {
			sum, i = sum+c.bytes, i+chunkEntries
		} else {
			sum, i = sum+int64(c.locations[i%chunkEntries].size), i+1
		}
	}
	return sum
}

// in yields the entries in a segment. It is fast for the oldest one.
func (x *index) in(s *segment) iter.Seq2[uint64, entryLocation] {
	return func(yield func(uint64, entryLocation) bool) {
		for n, c := range x.chunks {
			base := (x.first/chunkEntries + uint64(n)) * chunkEntries
			for k := uint64(0); k < chunkEntries && c.oldest <= s.first; k++ {
				if p := c.locations[k]; p.seg == s && !yield(base+k, p) {
					return
				}
			}
		}
	}
}
