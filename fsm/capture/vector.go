package capture

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/wire"
)

// This file implements the vector clocks that order a change capture (CHANGES CREATE) across
// shards. Each shard queues the changes of an operation as a numbered item in its Outbox, the
// item's source. A vector says which items the capture's stream has received, or which must precede
// an item.

// Cursor identifies an item. Number is zero before the first item.
type Cursor struct {
	Source uint64 // A random ID of one outbox in one epoch.
	Number uint64
	Sum    uint64 // Item.Sum. It is zero in dependencies.
}

func (c Cursor) append(dst []byte) []byte { return wire.AppendNumbers(dst, c.Source, c.Number, c.Sum) }

func readCursor(r *wire.Reader) Cursor { return Cursor{r.Number(), r.Number(), r.Number()} }

// Vector has one cursor for each of some sources, sorted by source. Its exported methods never
// change it.
type Vector []Cursor

func (v Vector) search(source uint64) (int, bool) {
	return slices.BinarySearchFunc(v, source, func(c Cursor, s uint64) int { return cmp.Compare(c.Source, s) })
}

// Of returns the cursor of a source.
func (v Vector) Of(source uint64) Cursor {
	if i, found := v.search(source); found {
		return v[i]
	}
	return Cursor{Source: source}
}

func (v Vector) includes(c Cursor) bool { return v.Of(c.Source).Number >= c.Number }

// Covers reports whether v has reached all cursors of other.
func (v Vector) Covers(other Vector) bool {
	return !slices.ContainsFunc(other, func(c Cursor) bool { return !v.includes(c) })
}

// Max returns the vector with the later cursor for each source.
func (v Vector) Max(other Vector) Vector {
	v = slices.Clone(v)
	for _, c := range other {
		if !v.includes(c) {
			v.set(c)
		}
	}
	return v
}

// beyond returns the cursors that other has not reached.
func (v Vector) beyond(other Vector) Vector {
	return slices.DeleteFunc(slices.Clone(v), other.includes)
}

func (v *Vector) set(c Cursor) {
	if i, found := v.search(c.Source); found {
		(*v)[i] = c
	} else {
		*v = slices.Insert(*v, i, c)
	}
}

// Append encodes the vector.
func (v Vector) Append(dst []byte) []byte {
	dst = wire.AppendNumbers(dst, uint64(len(v)))
	for _, c := range v {
		dst = c.append(dst)
	}
	return dst
}

// ReadVector decodes the result of Append. Like the other decoders, it reports an error through r.
func ReadVector(r *wire.Reader) (v Vector) {
	for i, n := 0, r.Count(); i < n && !r.Bad; i++ {
		if v = append(v, readCursor(r)); i > 0 && v[i].Source <= v[i-1].Source {
			r.Fail()
		}
	}
	return v
}
