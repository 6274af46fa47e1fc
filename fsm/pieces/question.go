package pieces

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// Kind is what a question is about.
type Kind byte

// The kinds. Each is answered for those of Question.Slots that the group serves.
const (
	Totals     Kind = iota // the figures of Answer
	Vectors                // a Copy without a body for each slot
	Compare                // where pieces begin for who has Question.Newest, and a Copy without a body for each slot that they don't bring
	Pieces                 // those behind Question.After
	Whole                  // a Copy with its body for the first slots, at least one
	Libraries              // the code of the functions
	Progressed             // Answer.Progress
	Conflicts              // those of the slots, as far as there is room, and their number
	Held                   // the pieces that wait at the leader, with a Copy without a body for each of their slots, and Answer.Rounds. See Question.After
	kinds
)

// Question is what a region asks a group, its own or another's.
type Question struct {
	Kind   Kind
	View   uint64 // of the roster by which it is asked; a group that goes by another one says only that. 0: any
	Slots  Slots
	After  uint64         // an index in the group's log. With Held a slot: a group that has a lower one only counts the pieces
	Wait   bool           // for a while, if there is nothing behind that yet
	Newest []stamp.Stamp  // for each of the slots; where several regions write, of the life that is asked
	Has    []stamp.Vector // with Whole, where several regions write: for each of the slots

	// BundlesFlushes means that the asking region can apply a flush together with other pieces.
	BundlesFlushes bool
}

// Progress says that a group has all pieces of a group of another region up to an index of that one's log.
type Progress struct {
	Life         stamp.Life
	Since, Index uint64
}

// Conflict is a value that has lost against a later one.
type Conflict struct {
	DB          int
	Key         []byte
	Type        string
	Name, Value []byte
	Stamp       stamp.Stamp
}

// Answer is what the group says.
type Answer struct {
	View      uint64 // by which it goes; 0: it knows of no regions yet
	Serves    Slots
	Since     uint64 // changes whenever Serves does
	Libraries uint64 // a digest of the functions

	Index      uint64 // behind which the next pieces come
	More, Lost bool   // there are some already; those that were asked for aren't kept any more
	Pieces     []Piece
	Copies     []Copy
	Codes      []string

	Conflicts []Conflict
	Count     uint64 // of conflicts; with Held, of pieces that have bonds

	Loan     uint64                // index of the oldest entry whose keys are still lent, and may come back changed; 0: none are
	Last     uint64                // index behind which there are no pieces so far
	Progress []Progress            // for each region either of all that it fetches from, or of none
	Rounds   map[stamp.Life]uint64 // grows each time that the group has heard all that a life had begun to write
	Keys     uint64                // that clients see
	Writes   stamp.Vector          // the totals of the slots
	Missing  uint64                // slots that haven't arrived
	Complete int64                 // Unix ms up to which all that the home has acknowledged is here; 0: not known
}

// ErrForm says that a message isn't what it should be.
var ErrForm = errors.New("malformed message of another region")

func flags(all ...bool) (b byte) {
	for i, on := range all {
		if on {
			b |= 1 << i
		}
	}
	return b
}

func appendNumbers(dst []byte, all ...uint64) []byte {
	for _, n := range all {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// Append appends the question.
func (q *Question) Append(dst []byte) []byte {
	dst = appendNumbers(append(dst, byte(q.Kind), flags(q.Wait, q.BundlesFlushes)), q.View, q.After)
	dst = appendNumbers(q.Slots.append(dst), uint64(len(q.Newest)))
	for _, s := range q.Newest {
		dst = appendStamp(dst, s)
	}
	dst = appendNumbers(dst, uint64(len(q.Has)))
	for _, v := range q.Has {
		dst = AppendVector(dst, v)
	}
	return dst
}

// ParseQuestion reads what Append has written.
func ParseQuestion(b []byte) (*Question, error) {
	r := &wire.Reader{Rest: b}
	kind, bits := Kind(r.Byte()), r.Byte()
	q := &Question{Kind: kind, Wait: bits&1 != 0, BundlesFlushes: bits&2 != 0, View: r.Number(), After: r.Number(), Slots: readSlots(r)}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		q.Newest = append(q.Newest, readStamp(r))
	}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		q.Has = append(q.Has, ReadVector(r, nil))
	}
	if r.Bad || len(r.Rest) > 0 || q.Kind >= kinds || q.Kind == Compare && len(q.Newest) != q.Slots.Len() || len(q.Has) > 0 && len(q.Has) != q.Slots.Len() {
		return nil, ErrForm
	}
	return q, nil
}

// Append appends the answer.
func (a *Answer) Append(dst []byte) []byte {
	dst = appendNumbers(append(dst, flags(a.More, a.Lost)), a.View, a.Since, a.Libraries, a.Index, a.Keys, a.Loan, a.Last, a.Count, a.Missing, uint64(a.Complete))
	dst = appendNumbers(a.Serves.append(AppendVector(dst, a.Writes)), uint64(len(a.Pieces)))
	for i := range a.Pieces {
		dst = a.Pieces[i].Append(dst)
	}
	dst = appendNumbers(dst, uint64(len(a.Copies)))
	for _, c := range a.Copies {
		dst = wire.AppendBytes(AppendVector(appendNumbers(dst, uint64(c.Slot), uint64(c.Origin)), c.Vector), c.Body)
	}
	dst = appendNumbers(dst, uint64(len(a.Codes)))
	for _, code := range a.Codes {
		dst = wire.AppendBytes(dst, code)
	}
	dst = appendNumbers(AppendProgress(dst, a.Progress), uint64(len(a.Rounds)))
	for _, life := range slices.Sorted(maps.Keys(a.Rounds)) {
		dst = appendNumbers(dst, uint64(life), a.Rounds[life])
	}
	dst = appendNumbers(dst, uint64(len(a.Conflicts)))
	for _, c := range a.Conflicts {
		dst = wire.AppendBytes(wire.AppendBytes(appendNumbers(dst, uint64(c.DB), uint64(c.Stamp)), c.Key), c.Type)
		dst = wire.AppendBytes(wire.AppendBytes(dst, c.Name), c.Value)
	}
	return dst
}

// ParseAnswer reads what Append has written. The answer refers to b.
func ParseAnswer(b []byte) (*Answer, error) {
	r := &wire.Reader{Rest: b}
	on := r.Byte()
	a := &Answer{More: on&1 != 0, Lost: on&2 != 0, View: r.Number(), Since: r.Number(), Libraries: r.Number(), Index: r.Number(),
		Keys: r.Number(), Loan: r.Number(), Last: r.Number(), Count: r.Number(), Missing: r.Number(), Complete: int64(r.Number()), Writes: ReadVector(r, nil), Serves: readSlots(r)}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		a.Pieces = append(a.Pieces, ReadPiece(r))
	}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		a.Copies = append(a.Copies, Copy{Slot: readSlot(r), Origin: stamp.Stamp(r.Number()), Vector: ReadVector(r, nil), Body: r.Bytes()})
	}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		a.Codes = append(a.Codes, string(r.Bytes()))
	}
	a.Progress = ReadProgress(r)
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		if a.Rounds == nil {
			a.Rounds = map[stamp.Life]uint64{}
		}
		life := stamp.Life(r.Number())
		a.Rounds[life] = r.Number()
	}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		a.Conflicts = append(a.Conflicts, Conflict{DB: int(r.Number()), Stamp: stamp.Stamp(r.Number()), Key: r.Bytes(), Type: string(r.Bytes()), Name: r.Bytes(), Value: r.Bytes()})
	}
	if r.Bad || len(r.Rest) > 0 {
		return nil, ErrForm
	}
	return a, nil
}

// AppendProgress appends a list.
func AppendProgress(dst []byte, all []Progress) []byte {
	dst = appendNumbers(dst, uint64(len(all)))
	for _, p := range all {
		dst = appendNumbers(dst, uint64(p.Life), p.Since, p.Index)
	}
	return dst
}

// ReadProgress reads what AppendProgress has written.
func ReadProgress(r *wire.Reader) (all []Progress) {
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		all = append(all, Progress{stamp.Life(r.Number()), r.Number(), r.Number()})
	}
	return all
}
