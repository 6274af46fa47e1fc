package timeseries

import (
	"iter"
	"slices"
	"sort"

	"github.com/quorate/quorate/fsm/keyspace"
)

// A series stores its samples in chunks, in order of time. New samples are appended to the last
// chunk, the tail. The others are sealed (immutable), so a sample that arrives late replaces its
// chunk.
//
// The chunks are a flat list, which a late sample copies. A tree would copy less, but the list has
// only one pointer for 512 samples, and clones can share it without any bookkeeping.

// A Series is a time series.
type Series struct {
	config *Config  // Clones share it.
	sealed []*chunk // Clones share the chunks and the list, so only appending may happen in place.
	tail   chunk    // It is empty only if the series is.
	bytes  int      // The memory of config and sealed.
	// intact is the time from which retention, which frees samples beyond a configured age, has
	// removed no sample. Compaction uses it to tell for which time buckets it still has all
	// samples.
	intact int64
}

// New returns an empty series.
func New(c Config) *Series {
	return &Series{config: &c, bytes: c.size(), tail: chunk{raw: c.Uncompressed}}
}

// Type implements keyspace.Object.
func (s *Series) Type() *keyspace.ObjectType { return Type }

// MemUsage implements keyspace.Object.
func (s *Series) MemUsage() int { return s.bytes + s.tail.size() }

// Clone implements keyspace.Object.
func (s *Series) Clone() keyspace.Object { return s.clone() }

func (s *Series) clone() *Series {
	c := *s
	c.sealed, c.tail.data = slices.Clip(c.sealed), slices.Clip(c.tail.data)
	return &c
}

// Labels implements keyspace.Labeled.
func (s *Series) Labels() []keyspace.Label { return s.config.Labels }

// Config returns the settings. The caller must not change their lists in place.
func (s *Series) Config() Config { return *s.config }

// Configure replaces the settings, except for the encoding.
//
// Expired samples are hidden at once, but freed later. A different retention or a new compaction
// rule (TS.CREATERULE) could reveal them, so Configure first purges those that no rule needs. A
// rule may have a "carry": a summary of the earlier samples in a time bucket that it aggregates
// (carry.go). A carry that ends before the last purged sample would leave a gap, and is dropped.
func (s *Series) Configure(c Config) {
	c.Uncompressed = s.config.Uncompressed
	var purged int64
	if c.Retention != s.config.Retention || len(c.Links.Rules) > len(s.config.Links.Rules) {
		purged = s.purge()
	}
	s.bytes += c.size() - s.config.size()
	s.config = &c
	s.dropCarries(func(r Rule) bool { return r.carry.until < purged })
}

// Last returns the newest sample, if there is one.
func (s *Series) Last() (Sample, bool) { return s.tail.last, s.tail.count > 0 }

// Count returns the number of samples in a range that have not expired, and the time of the first.
func (s *Series) Count(from, to int64) (n int, first int64) {
	r, from := reader{series: s}, max(from, s.cutoff())
	sum := r.summarize(from, to)
	oldest, _ := r.seek(from, to, false)
	return int(sum.count + sum.nans), oldest.Time
}

// ChunkInfo describes a chunk for TS.INFO.
type ChunkInfo struct {
	Start, End     int64
	Samples, Bytes int
}

// Chunks returns the chunks and their number. As in Redis, an empty series has one.
func (s *Series) Chunks() (iter.Seq[ChunkInfo], int) {
	n := len(s.sealed) + 1
	return func(yield func(ChunkInfo) bool) {
		for i := range n {
			if c := s.chunk(i); !yield(ChunkInfo{c.start, c.last.Time, c.count, c.size()}) {
				return
			}
		}
	}, n
}

func (s *Series) chunkCount() int { return len(s.sealed) + min(s.tail.count, 1) }

func (s *Series) chunk(i int) *chunk {
	if i == len(s.sealed) {
		return &s.tail
	}
	return s.sealed[i]
}

// overlapping returns the half-open range of the chunks that overlap a range of times.
func (s *Series) overlapping(from, to int64) (i, j int) {
	if from > to {
		return 0, 0
	}
	n := s.chunkCount()
	return sort.Search(n, func(i int) bool { return s.chunk(i).last.Time >= from }),
		sort.Search(n, func(i int) bool { return s.chunk(i).start > to })
}

// scan visits the samples in a range, oldest first, until visit returns false. Unlike a reader, it
// allocates nothing, and does not decode the rest of the last chunk.
func (s *Series) scan(from, to int64, visit func(Sample) bool) {
	for i, j := s.overlapping(from, to); i < j; i++ {
		for x := range s.chunk(i).all {
			if x.Time > to || x.Time >= from && !visit(x) {
				return
			}
		}
	}
}

// seal moves the tail to the immutable chunks. The caller must provide a new one.
func (s *Series) seal() {
	if s.tail.count > 0 {
		c := s.tail
		c.data = slices.Clone(c.data)
		s.sealed, s.bytes, s.tail = append(s.sealed, &c), s.bytes+c.size(), chunk{raw: c.raw}
	}
}

// replace puts samples in place of the chunks from i up to j. They must fit into two chunks.
func (s *Series) replace(i, j int, samples []Sample) {
	if i == len(s.sealed) && len(samples) > 0 { // Most late samples land here, and need no new list.
		s.tail = chunk{raw: s.tail.raw}
		for _, in := range samples {
			s.Put(in)
		}
		return
	}
	var made []*chunk
	size := chunkSamples
	if len(samples) > size {
		size = (len(samples) + 1) / 2
	}
	for part := range slices.Chunk(samples, size) {
		c := newChunk(part, s.tail.raw)
		made, s.bytes = append(made, c), s.bytes+c.size()
	}
	if j > len(s.sealed) {
		j, s.tail = len(s.sealed), chunk{raw: s.tail.raw}
	}
	for _, c := range s.sealed[i:j] {
		s.bytes -= c.size()
	}
	s.sealed = slices.Concat(s.sealed[:i], made, s.sealed[j:])
	// If the tail was replaced, the last chunk becomes the new one. Clones may share its data, so
	// Clip makes the next append copy it.
	if n := len(s.sealed) - 1; n >= 0 && s.tail.count == 0 {
		s.tail, s.sealed[n] = *s.sealed[n], nil
		s.sealed, s.tail.data, s.bytes = s.sealed[:n], slices.Clip(s.tail.data), s.bytes-s.tail.size()
	}
}
