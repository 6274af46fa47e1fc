package timeseries

import (
	"math"
	"slices"
	"sort"
)

// This file implements the unit of storage of a time series. A chunk's samples are normally
// compressed relative to their predecessors (predictor), so they can only be decoded from the
// start. The chunk also keeps their count, sum and other statistics (summary), so that aggregations
// can avoid decoding it.

// MaxTime is the highest timestamp and the longest duration. The sum of two never overflows.
const MaxTime = 1<<62 - 1

// A Sample is a value at a time in Unix milliseconds.
type Sample struct {
	Time  int64
	Value float64
}

const (
	// chunkSamples is fixed, because a late sample rewrites its chunk while other clients wait.
	chunkSamples = 512
	chunkCost    = 232 // The memory of a chunk without its data.
)

// A chunk holds consecutive samples. The last one is not encoded yet, so that a counter can change it
// in constant time.
type chunk struct {
	bitWriter
	state   predictor
	encoded summary // Of all samples but the last.
	start   int64
	last    Sample
	count   int
	raw     bool // The samples are not compressed.
}

func newChunk(samples []Sample, raw bool) *chunk {
	c := &chunk{raw: raw, bitWriter: bitWriter{data: make([]byte, 0, 2*len(samples))}}
	for _, s := range samples {
		c.append(s)
	}
	c.data = slices.Clone(c.data) // This frees the spare capacity.
	return c
}

func (c *chunk) append(s Sample) {
	if c.count == 0 {
		c.start = s.Time
	} else if c.encoded.add(c.last); c.raw {
		c.write(uint64(c.last.Time), 64)
		c.write(math.Float64bits(c.last.Value), 64)
	} else {
		c.state.encode(&c.bitWriter, c.last)
	}
	c.count++
	c.setLast(s)
}

func (c *chunk) setLast(s Sample) {
	if c.last = s; math.IsNaN(s.Value) {
		c.last.Value = math.NaN() // The bits of a computed NaN depend on the processor.
	}
}

// samples decodes the chunk, reusing the memory of buf.
func (c *chunk) samples(buf []Sample) []Sample {
	buf = slices.Grow(buf[:0], c.count+1)
	for s := range c.all {
		buf = append(buf, s)
	}
	return buf
}

// all yields the samples, oldest first. The chunk must not be empty.
func (c *chunk) all(yield func(Sample) bool) {
	r, p := bitReader{data: c.data, pending: c.pending}, predictor{}
	for range c.count - 1 {
		var s Sample
		if c.raw {
			s = Sample{int64(r.read(64)), math.Float64frombits(r.read(64))}
		} else {
			s = p.decode(&r)
		}
		if !yield(s) {
			return
		}
	}
	yield(c.last)
}

func (c *chunk) size() int { return chunkCost + len(c.data) }

// position returns the index of the first sample at or after t.
func position(samples []Sample, t int64) int {
	return sort.Search(len(samples), func(i int) bool { return samples[i].Time >= t })
}
