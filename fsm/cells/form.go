package cells

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// Cells are written alike between regions and where a region keeps them. Numbers are uvarints, and lists and bytes have their length in front:
//
//	key      times, cells: type, bytes name, state
//	state    versions: at, made, bytes value; shares: from, at, bytes sum, bytes taken and, if there is one, gone; for fields, times
//	times    at, until (0: never)
//
// A stamp is written as its difference in bits to the one before, which mostly is the same.

// Writer appends to Buf.
type Writer struct {
	Buf  []byte
	Last stamp.Stamp
	Seen stamp.Vector // values that it covers are left out
}

// Number appends a number.
func (w *Writer) Number(n int) { w.Buf = binary.AppendUvarint(w.Buf, uint64(n)) }

// Bytes appends bytes.
func (w *Writer) Bytes(b []byte) { w.Buf = wire.AppendBytes(w.Buf, b) }

// Stamp appends a stamp.
func (w *Writer) Stamp(s stamp.Stamp) {
	w.Buf, w.Last = binary.AppendUvarint(w.Buf, uint64(s^w.Last)), s
}

// Stamps appends both.
func (w *Writer) Stamps(s Stamps) {
	w.Stamp(s.At)
	w.Stamp(s.Made)
}

// Times appends times.
func (w *Writer) Times(ts Times) {
	w.Number(len(ts))
	for _, t := range ts {
		w.Stamp(t.At)
		w.Buf = binary.AppendUvarint(w.Buf, uint64(t.Until%Never))
	}
}

// State appends a cell without its type and name.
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

// Key appends a key. Of a whole one, empty cells are left out.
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

// Reader reads what a Writer has written, and fails for what no region writes. What it returns refers to what it reads.
type Reader struct {
	wire.Reader
	Last stamp.Stamp
}

// NewReader returns one for b.
func NewReader(b []byte) Reader { return Reader{Reader: wire.Reader{Rest: b}} }

// Stamp reads a stamp.
func (r *Reader) Stamp() stamp.Stamp {
	r.Last ^= stamp.Stamp(r.Number())
	return r.Last
}

// Stamps reads both.
func (r *Reader) Stamps() Stamps { return Stamps{r.Stamp(), r.Stamp()} }

// few reads the length of a list that has at most one thing for each life.
func (r *Reader) few() int {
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

// Times reads times.
func (r *Reader) Times() (ts Times) {
	for i := range r.few() {
		t := Time{r.Stamp(), int64(r.Number())}
		if r.check(t.Until >= 0 && (i == 0 || t.At > ts[i-1].At)); t.Until == 0 {
			t.Until = Never
		}
		ts = append(ts, t)
	}
	return ts
}

// State reads into a cell that has its type.
func (r *Reader) State(c *Cell) {
	for i := range r.few() {
		v := Version{r.Stamps(), r.Bytes()}
		r.check(v.Made != 0 && (i == 0 || v.At > c.Versions[i-1].At))
		c.Versions = append(c.Versions, v)
	}
	for i := range r.few() {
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
			r.check(isOfStream(c.Name))
		case keyspace.KindList:
			r.check(isPlace(c.Name))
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
