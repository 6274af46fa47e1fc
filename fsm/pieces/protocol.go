package pieces

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// This file defines the messages of replication between regions, which are separate servers with
// their own Raft groups. A region polls another's shards for deltas (Piece), each of which is the
// effect of one log entry on one hash slot. If those are no longer buffered, it fetches a Copy of
// the whole slot. An incarnation (stamp.Life) identifies a region until it is restored or removed,
// and a slot's version vector says which writes it has from each incarnation.

// Kind is the type of a request.
type Kind byte

// The request types, and what each returns for those of Question.Slots that the shard serves.
const (
	// Totals returns the shard's metrics, such as Answer.Writes and Answer.Missing.
	Totals Kind = iota
	// Vectors returns a Copy without a body for each slot.
	Vectors
	// Compare returns the log index from which a region at Question.Newest should fetch deltas, and
	// a Copy without a body for each slot that the buffered deltas cannot bring up to date.
	Compare
	// Pieces returns the deltas after the log index Question.After.
	Pieces
	// Whole returns a Copy with a body for as many slots as fit, and for at least one.
	Whole
	// Libraries returns the source code of the function libraries.
	Libraries
	// Progressed returns Answer.Progress.
	Progressed
	// Conflicts returns the number of conflicts, and as many of them as fit.
	Conflicts
	// Held returns the deltas in the primary's reorder buffer, a Copy without a body for each of
	// their slots, and Answer.Rounds. See also Question.After.
	Held
	kinds
)

// Question is a replication request to a shard in the same or another region.
type Question struct {
	Kind Kind
	// View is the sender's version of the region membership, or 0 to accept any. A shard with a
	// different version only reports its own.
	View  uint64
	Slots Slots
	// After is an index in the shard's log. With Held, it is a slot number instead: a shard that
	// serves a lower slot only counts its deltas.
	After uint64
	// Wait requests a long poll if there are no deltas after that index yet.
	Wait bool
	// Newest is, with Compare, the sender's newest timestamp for each slot. In an active-active
	// database, only timestamps of the responding incarnation count.
	Newest []stamp.Stamp
	// Has is, with Whole in an active-active database, the sender's version vector for each slot.
	Has []stamp.Vector

	// BundlesFlushes means that the sender can apply a flush together with other deltas.
	BundlesFlushes bool
}

// Progress records that a shard has applied all deltas of a remote shard up to Index in the remote
// log. Life and Since (see Answer.Since) identify the remote shard.
type Progress struct {
	Life         stamp.Life
	Since, Index uint64
}

// Conflict is a value that is hidden by a concurrent write with a later timestamp.
type Conflict struct {
	DB          int
	Key         []byte
	Type        string
	Name, Value []byte
	Stamp       stamp.Stamp
}

// Answer is a shard's response to a [Question].
type Answer struct {
	View      uint64 // The shard's version of the region membership, or 0 if it has none yet.
	Serves    Slots
	Since     uint64 // Changes whenever Serves does.
	Libraries uint64 // A digest of the function libraries.

	Index      uint64 // The Question.After for the next request.
	More, Lost bool   // More deltas are ready; the requested deltas are no longer buffered.
	Pieces     []Piece
	Copies     []Copy
	Codes      []string

	Conflicts []Conflict
	Count     uint64 // The number of conflicts or, with Held, of deltas with transaction tags.

	// Loan is the index of the oldest entry whose keys a cross-shard transaction still has locked
	// and may change, or 0.
	Loan uint64
	// Last is a log index after which there are no deltas yet.
	Last uint64
	// Progress covers, for each remote region, either all shards that this one fetches from or
	// none.
	Progress []Progress
	// Rounds has a counter for each remote incarnation. It increases whenever the shard has
	// received all writes that the incarnation had started.
	Rounds  map[stamp.Life]uint64
	Keys    uint64       // The number of keys visible to clients.
	Writes  stamp.Vector // The sum of the slots' version vectors.
	Missing uint64       // The number of slots not yet replicated to this region.
	// Complete is the time (Unix ms) up to which all writes acknowledged by the primary region have
	// arrived, or 0 if unknown.
	Complete int64
}

// ErrForm is returned for a malformed message.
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

// Append appends the encoded request to dst.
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

// Append appends the encoded response to dst.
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

// ParseAnswer decodes the output of [Answer.Append]. The result aliases b.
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

// AppendProgress appends an encoded list of Progress values to dst.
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
