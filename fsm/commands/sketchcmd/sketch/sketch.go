// Package sketch implements the probabilistic data structures: Bloom filters, cuckoo filters,
// count-min sketches, Top-K and t-digests.
//
// The same operations produce the same state on every architecture. Hashes, sizes and the order of
// ties are therefore part of the log's format, and changing them needs a feature level. Sizes and
// counts are int64, so that they do not overflow on 32-bit processors.
//
// Each type stores itself as an [Image]. A codec for each type would be slightly more compact, but
// each would then need its own code for chunks and for partly loaded values.
package sketch

import (
	"errors"
	"iter"
	"math"
)

const (
	// MaxBytes limits the total size of a sketch's sections.
	MaxBytes = 1 << 30
	// MaxExpansion limits the factor by which a filter grows.
	MaxExpansion = 32768
	// MaxDepth limits the rows of a count-min or Top-K sketch.
	MaxDepth = 1024

	baseCost = 96 // Bytes of a sketch without its arrays.
)

// The reasons for which an operation fails. It then changes nothing.
var (
	ErrFull     = errors.New("the filter is full")
	ErrLayers   = errors.New("the filter has the maximum number of sub-filters")
	ErrTooLarge = errors.New("the value would exceed the size limit of 1 GiB")
	ErrOverflow = errors.New("a count is out of range")
	ErrInvalid  = errors.New("the stored parameters or contents are invalid")
)

// A Sketch is a value of any type in this package. Concurrent readers may call its methods.
type Sketch interface {
	// Clone returns a copy that shares storage until either is written.
	Clone() Sketch
	// MemUsage estimates the size in bytes, in constant time.
	MemUsage() int64
	// Image returns the whole state. It is valid until the next write.
	Image() Image
}

// An Image is the stored form of a sketch. Each type has an Open function that validates the fields
// and sections, and takes ownership of them.
type Image struct {
	Fields   []uint64
	Sections []Section
}

// A Section is a sequence of bytes that need not be contiguous.
type Section interface {
	Len() int64
	// Parts yields the bytes. Each part is read-only, and valid until the next one.
	Parts() iter.Seq[[]byte]
}

// A Budget accounts for an insertion into a filter.
type Budget interface {
	// Reserve is called before the filter grows. An error prevents the insertion.
	Reserve(bytes int64) error
	// Spend reports work beyond the filter's Cost.
	Spend(steps int64)
}

// fieldReader consumes and validates the fields of an image.
type fieldReader struct {
	rest    []uint64
	invalid bool
}

func (r *fieldReader) bits() uint64 {
	if len(r.rest) == 0 {
		r.invalid = true
		return 0
	}
	n := r.rest[0]
	r.rest = r.rest[1:]
	return n
}

// integer returns the next field, or lo if it is out of range.
func (r *fieldReader) integer(lo, hi int64) int64 {
	if n := int64(r.bits()); lo <= n && n <= hi {
		return n
	}
	r.invalid = true
	return lo
}

// float returns the next field, or lo if it is out of range or NaN.
func (r *fieldReader) float(lo, hi float64) float64 {
	if f := math.Float64frombits(r.bits()); lo <= f && f <= hi {
		return f
	}
	r.invalid = true
	return lo
}

func (r *fieldReader) valid() bool { return !r.invalid && len(r.rest) == 0 }

// randomAccessCost returns the steps of reading one position in a table of the given size.
func randomAccessCost(bytes int64) int64 {
	const cachedBytes, cacheMissCost = 1 << 20, 16
	if bytes > cachedBytes {
		return cacheMissCost
	}
	return 1
}

// increment returns n+1 for a statistic, unless that overflows.
func increment(n int64) int64 { return min(n, math.MaxInt64-1) + 1 }
