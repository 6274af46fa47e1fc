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

	"github.com/quorate/quorate/internal/planted"
)

// Life is a region until it is restored, or given up: six bits for the region, and six that count its lives from 1. 0 is none.
type Life uint16

const (
	// Regions is how many numbers there are for regions, and LivesEach how many lives each of them can have.
	Regions, LivesEach = 64, 63

	lifeBits    = 12
	counterBits = 10
)

// LifeOf returns the nth life of a region.
func LifeOf(region, n int) Life { return Life(region<<6 | n) }

// Region returns the number of the life's region.
func (l Life) Region() int { return int(l >> 6) }

// Count returns which of its region's lives it is.
func (l Life) Count() int { return int(l & LivesEach) }

// Valid reports whether there can be such a life.
func (l Life) Valid() bool { return l.Region() < Regions && l.Count() > 0 }

// Stamp is 42 bits of Unix milliseconds, 10 of a counter, and the life. No slot has one twice. 0 is none.
type Stamp uint64

// First returns the stamp of what a database had when it became its first region.
func First(l Life) Stamp { return 1<<lifeBits | Stamp(l) }

// Next returns the stamp of a write at a time, in a slot whose newest one is above: it is higher, however wrong the clock is.
func Next(now int64, above Stamp, l Life) Stamp {
	if planted.On(planted.StampFromClock) {
		above = 0
	}
	return max(Stamp(now)<<counterBits, above>>lifeBits+1)<<lifeBits | Stamp(l)
}

// Life returns who has written.
func (s Stamp) Life() Life { return Life(s & (1<<lifeBits - 1)) }

// Time returns when that was, in Unix ms: by its writer's clock, unless that had seen later ones.
func (s Stamp) Time() int64 { return int64(s >> (lifeBits + counterBits)) }

// Seen is what a slot has of one life: all up to a stamp, which are so many writes.
type Seen struct {
	Stamp  Stamp
	Writes uint64
}

// Vector is what a slot has of each life, in the order of the lives. Methods leave it alone. An empty one is of a slot that hasn't arrived.
type Vector []Seen

// Of returns what there is of a life.
func (v Vector) Of(l Life) Seen {
	for _, s := range v {
		if s.Stamp.Life() == l {
			return s
		}
	}
	return Seen{}
}

// Has reports whether what was written with a stamp is in the slot, or was deleted.
func (v Vector) Has(s Stamp) bool { return v.Of(s.Life()).Stamp >= s }

// Newest returns the highest stamp. Where one region writes at a time it says all that the slot has.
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

// Covers reports whether v has all that other has.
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

// With returns the vector behind so many more writes, which have a stamp. It uses v's memory.
func (v Vector) With(s Stamp, writes uint64) Vector {
	i, there := slices.BinarySearchFunc(v, s.Life(), func(seen Seen, l Life) int { return int(seen.Stamp.Life()) - int(l) })
	if !there {
		return slices.Insert(v, i, Seen{s, writes})
	}
	v[i] = Seen{s, v[i].Writes + writes}
	return v
}

// Join returns the vector of a slot that has all of both. It uses v's memory.
func (v Vector) Join(other Vector) Vector {
	for _, s := range other {
		if !v.Has(s.Stamp) {
			v = v.With(s.Stamp, s.Writes-v.Of(s.Stamp.Life()).Writes)
		}
	}
	return v
}

// Plus returns the totals of several slots: for each life the highest stamp, and the sum of the writes. It uses v's memory.
func (v Vector) Plus(other Vector) Vector {
	for _, s := range other {
		v = v.With(max(s.Stamp, v.Of(s.Stamp.Life()).Stamp), s.Writes)
	}
	return v
}

// String returns the vector as one word of a log entry: stamp:writes,... with hexadecimal stamps, or "-".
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

// ErrVector says that something is no vector.
var ErrVector = errors.New("malformed vector of a slot")

// Parse reads what String returns.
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

// Check returns an error unless the lives are such, and in order.
func (v Vector) Check() error {
	for i, s := range v {
		if !s.Stamp.Life().Valid() || i > 0 && s.Stamp.Life() <= v[i-1].Stamp.Life() {
			return ErrVector
		}
	}
	return nil
}
