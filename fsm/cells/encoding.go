package cells

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// In an active-active database, several regions write the same keys. They merge them by element,
// such as a hash field or set member, using conflict-free replicated data types (CRDTs).
//
// This file defines the binary encoding of CRDT elements, for both replication and local storage.
// Numbers are uvarints. Lists, shown in brackets, and byte strings are prefixed with their length:
//
//	key     times, [type, name, state]
//	state   [At, Made, Value], [From, At, Sum, Taken, Gone if Taken is set], times if a hash field
//	times   [At, Until or 0 for Never]
//
// Each timestamp is XORed with the previous one, because they are usually equal.

// Writer encodes CRDT state and appends it to Buf.
type Writer struct {
	Buf  []byte
	Last stamp.Stamp
	Seen stamp.Vector // The receiver's version vector. Values that it covers are omitted.
}

// Number appends a uvarint.
func (w *Writer) Number(n int) { w.Buf = binary.AppendUvarint(w.Buf, uint64(n)) }

// Bytes appends a length-prefixed byte string.
func (w *Writer) Bytes(b []byte) { w.Buf = wire.AppendBytes(w.Buf, b) }

// Stamp appends a timestamp.
func (w *Writer) Stamp(s stamp.Stamp) {
	w.Buf, w.Last = binary.AppendUvarint(w.Buf, uint64(s^w.Last)), s
}

// Stamps appends the two timestamps of a value.
func (w *Writer) Stamps(s Stamps) {
	w.Stamp(s.At)
	w.Stamp(s.Made)
}

// Times appends a list of deadlines.
func (w *Writer) Times(ts Times) {
	w.Number(len(ts))
	for _, t := range ts {
		w.Stamp(t.At)
		w.Buf = binary.AppendUvarint(w.Buf, uint64(t.Until%Never))
	}
}

// State appends an element without its type and name.
func (w *Writer) State(c *Cell) {
	w.Number(len(c.Versions))
	for _, v := range c.Versions {
		if w.Stamps(v.Stamps); w.Seen.Has(v.At) {
			v.Value = nil
		}
		w.Bytes(v.Value)
	}
	w.Number(len(c.Shares))
	for _, s := range c.Shares {
		w.Stamp(s.From)
		w.Stamp(s.At)
		w.Buf = wire.AppendBytes(w.Buf, s.Sum)
		if w.Buf = wire.AppendBytes(w.Buf, s.Taken); s.Taken != "" {
			w.Stamp(s.Gone)
		}
	}
	if c.Kind == keyspace.KindHash {
		w.Times(c.Times)
	}
}

// Key appends a key. If whole is set, k has all of the key's elements, so empty ones are omitted.
func (w *Writer) Key(k *Key, whole bool) {
	w.Times(k.Times)
	n := 0
	for i := range k.Cells {
		if !whole || !k.Cells[i].Empty() {
			n++
		}
	}
	w.Number(n)
	for i := range k.Cells {
		if c := &k.Cells[i]; !whole || !c.Empty() {
			w.Number(int(c.Kind))
			w.Bytes(c.Name)
			w.State(c)
		}
	}
}

// Reader decodes and validates the output of a Writer. Its results alias the input.
type Reader struct {
	wire.Reader
	Last stamp.Stamp
}

// NewReader returns a Reader for b.
func NewReader(b []byte) Reader { return Reader{Reader: wire.Reader{Rest: b}} }

// Stamp reads a timestamp.
func (r *Reader) Stamp() stamp.Stamp {
	r.Last ^= stamp.Stamp(r.Number())
	return r.Last
}

// Stamps reads the two timestamps of a value.
func (r *Reader) Stamps() Stamps { return Stamps{r.Stamp(), r.Stamp()} }

// boundedCount reads the length of a list that has at most one item per incarnation.
func (r *Reader) boundedCount() int {
	n := r.Count()
	if n > stamp.Regions*stamp.LivesEach {
		r.Fail()
		return 0
	}
	return n
}

func (r *Reader) check(ok bool) {
	if !ok {
		r.Fail()
	}
}

// Times reads a list of deadlines.
func (r *Reader) Times() (ts Times) {
	for i := range r.boundedCount() {
		t := Time{r.Stamp(), int64(r.Number())}
		if r.check(t.Until >= 0 && (i == 0 || t.At > ts[i-1].At)); t.Until == 0 {
			t.Until = Never
		}
		ts = append(ts, t)
	}
	return ts
}

// State reads an element's state into c, whose Kind must be set.
func (r *Reader) State(c *Cell) {
	for i := range r.boundedCount() {
		v := Version{r.Stamps(), r.Bytes()}
		r.check(v.Made != 0 && (i == 0 || v.At > c.Versions[i-1].At))
		c.Versions = append(c.Versions, v)
	}
	for i := range r.boundedCount() {
		s := Share{From: r.Stamp(), At: r.Stamp(), Sum: string(r.Bytes()), Taken: string(r.Bytes())}
		if s.Taken != "" {
			s.Gone = r.Stamp()
		}
		counts := c.Kind == keyspace.KindString || c.Kind == keyspace.KindHash || c.Kind == keyspace.KindZSet
		r.check(counts && s.At != 0 && s.Sum != "" && isSum(s.Sum) && isSum(s.Taken) && (i == 0 || s.At.Life() > c.Shares[i-1].At.Life()))
		c.Shares = append(c.Shares, s)
	}
	if c.Kind == keyspace.KindHash {
		c.Times = r.Times()
	}
}

// Key reads a key.
func (r *Reader) Key() (k Key) {
	k.Times = r.Times()
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		c := Cell{Kind: keyspace.Kind(min(r.Number(), math.MaxUint8)), Name: r.Bytes()}
		switch c.Kind {
		case keyspace.KindString, keyspace.KindObject:
			r.check(len(c.Name) == 0)
		case keyspace.KindStream:
			r.check(isStreamCellName(c.Name))
		case keyspace.KindList:
			r.check(isPosition(c.Name))
		case keyspace.KindSet, keyspace.KindZSet, keyspace.KindHash: // Any name is valid.
		default:
			r.check(false)
		}
		r.State(&c)
		r.check(len(k.Cells) == 0 || Compare(k.Cells[len(k.Cells)-1], c) < 0)
		k.Cells = append(k.Cells, c)
	}
	return k
}

// IsScore reports whether a value is one that ScoreText returns.
func IsScore(value []byte) bool {
	score, err := strconv.ParseFloat(string(value), 64)
	return err == nil && !math.IsNaN(score) && string(ScoreText(score)) == string(value)
}
