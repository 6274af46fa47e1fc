package capture

import (
	"iter"
	"strconv"

	"github.com/quorate/quorate/internal/wire"
)

// This file encodes the changes that a change capture (CHANGES CREATE) records, and converts them
// to the stream entries that clients read. A change is a key's new state, its deletion, or a reset,
// which tells readers that changes may be missing. The changes of one operation form an Item, and
// an entry's field "left" says how many more of them follow.

// Op is the kind of a change. The values are stored.
type Op uint8

// These are the values of an entry's op field.
const (
	Put Op = iota
	Del
	Reset
)

// Change is the content of one stream entry.
type Change struct {
	Op    Op
	Key   []byte
	Event string
	State
}

// ResetChange returns a reset.
func ResetChange(why Reason) Change { return Change{Op: Reset, Event: why.String(), State: Missing} }

// ResetItem returns the Item.Changes of an operation that consists of a reset.
func ResetItem(why Reason) []byte {
	c := ResetChange(why)
	return c.Append([]byte{1})
}

// Append encodes the change.
func (c *Change) Append(dst []byte) []byte {
	return c.State.Append(wire.AppendBytes(wire.AppendBytes(append(dst, byte(c.Op)), c.Key), c.Event))
}

var (
	fieldNames = words("op", "key", "event", "type", "expires", "left", "form", "value")
	opNames    = words("put", "del", "reset")
	formNames  = words("none", "raw", "json")
)

func words(all ...string) (b [][]byte) {
	for _, w := range all {
		b = append(b, []byte(w))
	}
	return b
}

// Decoder turns items into stream entries without allocating. The zero value is ready to use.
type Decoder struct {
	pairs         [16][]byte
	expires, left [20]byte
}

// Entries yields the fields and values of each change in an Item.Changes. They are valid until the
// next iteration. It stops at malformed bytes.
func (d *Decoder) Entries(changes []byte) iter.Seq2[Op, [][]byte] {
	return func(yield func(Op, [][]byte) bool) {
		r := wire.Reader{Rest: changes}
		for left := r.Count() - 1; left >= 0; left-- {
			if op, ok := d.next(&r, left); !ok || !yield(op, d.pairs[:]) {
				return
			}
		}
	}
}

func (d *Decoder) next(r *wire.Reader, left int) (Op, bool) {
	op, key, event := Op(r.Byte()), r.Bytes(), r.Bytes()
	kind, expires, form, value := r.Bytes(), r.Number(), Form(r.Byte()), r.Bytes()
	if r.Bad || op > Reset || form > JSON {
		return 0, false
	}
	for i, v := range [...][]byte{
		opNames[op], key, event, kind, strconv.AppendInt(d.expires[:0], int64(expires), 10),
		strconv.AppendInt(d.left[:0], int64(left), 10), formNames[form], value,
	} {
		d.pairs[2*i], d.pairs[2*i+1] = fieldNames[i], v
	}
	return op, true
}
