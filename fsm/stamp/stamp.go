// Package stamp defines timestamps and version vectors for multi-region databases.
//
// A [Life] is an incarnation of a region, which ends when the region is restored or removed. A
// [Stamp] combines a time, a counter and the incarnation that wrote. [Next] returns a timestamp
// above all that a slot has seen, so a wrong clock cannot order a write before its cause. A
// [Vector] records which writes a hash slot has received from each incarnation.
package stamp

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// Life identifies an incarnation of a region, which lasts until the region is restored or removed.
// It has six bits for the region number, and six for the incarnation number, which starts at 1. The
// zero value means no incarnation.
type Life uint16

const (
	// Regions is the maximum number of regions, and LivesEach that of incarnations per region.
	Regions, LivesEach = 64, 63

	lifeBits    = 12
	counterBits = 10
)

// LifeOf returns the nth incarnation of a region.
func LifeOf(region, n int) Life { return Life(region<<6 | n) }

// Region returns the region number.
func (l Life) Region() int { return int(l >> 6) }

// Count returns the incarnation number within the region.
func (l Life) Count() int { return int(l & LivesEach) }

// Valid reports whether both numbers are in range.
func (l Life) Valid() bool { return l.Region() < Regions && l.Count() > 0 }

// Stamp is a hybrid logical timestamp: 42 bits of Unix milliseconds, a 10-bit counter, and the
// writer's incarnation. Timestamps are unique within a hash slot. Zero means no timestamp.
type Stamp uint64

// First returns the timestamp of the data that a database held before it became multi-region.
func First(l Life) Stamp { return 1<<lifeBits | Stamp(l) }

// Next returns the timestamp for a write at now (Unix ms) to a slot whose newest timestamp is
// above. The result is greater than above even if the clock is behind.
func Next(now int64, above Stamp, l Life) Stamp {
	return max(Stamp(now)<<counterBits, above>>lifeBits+1)<<lifeBits | Stamp(l)
}

// Life returns the writer's incarnation.
func (s Stamp) Life() Life { return Life(s & (1<<lifeBits - 1)) }

// Time returns the time of the write in Unix ms. It is the writer's clock reading, unless the slot
// already had a later timestamp.
func (s Stamp) Time() int64 { return int64(s >> (lifeBits + counterBits)) }

// Seen is an entry of a version vector: the slot has received all writes of one incarnation up to
// Stamp, and Writes is their number.
type Seen struct {
	Stamp  Stamp
	Writes uint64
}

// Vector is the version vector of a slot, sorted by incarnation. An empty vector means that the
// slot has not been replicated to this region yet. Only With, Join and Plus modify the receiver.
type Vector []Seen

// Of returns the entry for an incarnation, or the zero value.
func (v Vector) Of(l Life) Seen {
	for _, s := range v {
		if s.Stamp.Life() == l {
			return s
		}
	}
	return Seen{}
}

// Has reports whether the slot has received the write with timestamp s. The value may have been
// overwritten or deleted since.
func (v Vector) Has(s Stamp) bool { return v.Of(s.Life()).Stamp >= s }

// Newest returns the highest timestamp. With one primary region, it identifies the slot's state.
func (v Vector) Newest() (newest Stamp) {
	for _, s := range v {
		newest = max(newest, s.Stamp)
	}
	return newest
}

// Writes returns how many writes the slot has had.
func (v Vector) Writes() (n uint64) {
	for _, s := range v {
		n += s.Writes
	}
	return n
}

// Covers reports whether v includes every write that other includes.
func (v Vector) Covers(other Vector) bool {
	return !slices.ContainsFunc(other, func(s Seen) bool { return !v.Has(s.Stamp) })
}

// Beyond returns how many writes v has that other lacks.
func (v Vector) Beyond(other Vector) (n uint64) {
	for _, s := range v {
		n += s.Writes - min(s.Writes, other.Of(s.Stamp.Life()).Writes)
	}
	return n
}

// With returns v advanced to timestamp s, with writes added to the count. It may modify v.
func (v Vector) With(s Stamp, writes uint64) Vector {
	i, there := slices.BinarySearchFunc(v, s.Life(), func(seen Seen, l Life) int { return int(seen.Stamp.Life()) - int(l) })
	if !there {
		return slices.Insert(v, i, Seen{s, writes})
	}
	v[i] = Seen{s, v[i].Writes + writes}
	return v
}

// Join returns the vector that includes the writes of both v and other. It may modify v.
func (v Vector) Join(other Vector) Vector {
	for _, s := range other {
		if !v.Has(s.Stamp) {
			v = v.With(s.Stamp, s.Writes-v.Of(s.Stamp.Life()).Writes)
		}
	}
	return v
}

// Plus aggregates the vectors of different slots: for each incarnation, it takes the highest
// timestamp and the sum of the writes. It may modify v.
func (v Vector) Plus(other Vector) Vector {
	for _, s := range other {
		v = v.With(max(s.Stamp, v.Of(s.Stamp.Life()).Stamp), s.Writes)
	}
	return v
}

// String encodes the vector as one argument of a log entry: "timestamp:writes,..." with hexadecimal
// timestamps, or "-" if it is empty.
func (v Vector) String() string {
	if len(v) == 0 {
		return "-"
	}
	words := make([]string, len(v))
	for i, s := range v {
		words[i] = strconv.FormatUint(uint64(s.Stamp), 16) + ":" + strconv.FormatUint(s.Writes, 10)
	}
	return strings.Join(words, ",")
}

// ErrVector is returned for a malformed vector.
var ErrVector = errors.New("malformed vector of a slot")

// Parse decodes the result of [Vector.String].
func Parse(text string) (v Vector, err error) {
	if text == "-" {
		return nil, nil
	}
	for word := range strings.SplitSeq(text, ",") {
		at, count, _ := strings.Cut(word, ":")
		s, err1 := strconv.ParseUint(at, 16, 64)
		writes, err2 := strconv.ParseUint(count, 10, 64)
		if err1 != nil || err2 != nil {
			return nil, ErrVector
		}
		v = append(v, Seen{Stamp(s), writes})
	}
	return v, v.Check()
}

// Check returns an error unless the incarnations are valid and strictly ascending.
func (v Vector) Check() error {
	for i, s := range v {
		if !s.Stamp.Life().Valid() || i > 0 && s.Stamp.Life() <= v[i-1].Stamp.Life() {
			return ErrVector
		}
	}
	return nil
}
