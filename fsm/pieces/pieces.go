// Package pieces defines the deltas that regions replicate to each other, and buffers the most
// recent deltas of a shard.
//
// A delta ([Piece]) is the effect of one log entry on one hash slot. Regions fetch deltas with a
// [Question], and a shard answers from its [Recent] buffer. A region that has missed some fetches a
// [Copy] of the whole slot instead.
//
// The deltas of a transaction share a tag ([Bond]) that says how many there are. [Cut] selects the
// deltas that can be applied without splitting a transaction or skipping a write.
//
// With one primary region, the body of a delta or copy is a sequence of commands with literal
// values:
//
//	uvarint database, uvarint number of words, the words
//
// A command without words empties the slot in that database. Byte strings are prefixed with their
// length as a uvarint, and timestamps take eight bytes. In an active-active database, bodies use
// the format of package converge instead.
package pieces

import (
	"encoding/binary"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// Piece is a delta: the changes that advance a slot from timestamp Before to Stamp.
//
// In an active-active database, Seen is the writer's version vector before the write, and Before is
// the previous timestamp of the writer's own incarnation.
type Piece struct {
	Slot          uint16
	Before, Stamp stamp.Stamp
	Seen          stamp.Vector
	Writes        uint64
	Bonds         []Bond
	Body          []byte // Empty if too large. The receiver must then fetch a Copy.
}

// Copy is the state of a whole slot in one region.
type Copy struct {
	Slot   uint16
	Vector stamp.Vector
	Origin stamp.Stamp // See converge.Slot. Only used with an active-active Body.
	Body   []byte      // Only in answers to Whole.
}

// Append appends the encoded delta to dst.
func (p *Piece) Append(dst []byte) []byte {
	dst = appendStamp(appendStamp(binary.AppendUvarint(dst, uint64(p.Slot)), p.Before), p.Stamp)
	dst = appendNumbers(AppendVector(dst, p.Seen), p.Writes, uint64(len(p.Bonds)))
	for _, b := range p.Bonds {
		dst = AppendBond(dst, b)
	}
	return wire.AppendBytes(dst, p.Body)
}

// AppendBond appends an encoded transaction tag to dst.
func AppendBond(dst []byte, b Bond) []byte { return appendNumbers(dst, b.ID, b.Parts) }

// ReadBond reads what AppendBond has written.
func ReadBond(r *wire.Reader) Bond { return Bond{ID: r.Number(), Parts: r.Number()} }

// ReadPiece reads what Append has written.
func ReadPiece(r *wire.Reader) Piece {
	p := Piece{Slot: readSlot(r), Before: readStamp(r), Stamp: readStamp(r), Seen: ReadVector(r, nil), Writes: r.Number()}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		p.Bonds = append(p.Bonds, ReadBond(r))
	}
	p.Body = r.Bytes()
	return p
}

// AppendCommand appends a command to a body.
func AppendCommand(dst []byte, db int, args ...[]byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(db)), uint64(len(args)))
	for _, a := range args {
		dst = wire.AppendBytes(dst, a)
	}
	return dst
}

// Commands calls visit for each command in body. It stops and returns false if visit does, or if
// body is malformed.
func Commands(body []byte, visit func(db uint64, args [][]byte) bool) bool {
	for r := (wire.Reader{Rest: body}); len(r.Rest) > 0; {
		db := r.Number()
		args := make([][]byte, r.Count())
		for i := range args {
			args[i] = r.Bytes()
		}
		if r.Bad || !visit(db, args) {
			return false
		}
	}
	return true
}

// AppendVector appends a vector.
func AppendVector(dst []byte, v stamp.Vector) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(v)))
	for _, s := range v {
		dst = binary.AppendUvarint(appendStamp(dst, s.Stamp), s.Writes)
	}
	return dst
}

// ReadVector decodes the output of AppendVector and appends its entries to dst.
func ReadVector(r *wire.Reader, dst stamp.Vector) stamp.Vector {
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		dst = append(dst, stamp.Seen{Stamp: readStamp(r), Writes: r.Number()})
	}
	if dst.Check() != nil {
		r.Fail()
	}
	return dst
}

func appendStamp(dst []byte, s stamp.Stamp) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(s))
}

func readStamp(r *wire.Reader) stamp.Stamp {
	if len(r.Rest) < 8 {
		r.Fail()
		return 0
	}
	s := stamp.Stamp(binary.BigEndian.Uint64(r.Rest))
	r.Rest = r.Rest[8:]
	return s
}

func readSlot(r *wire.Reader) uint16 {
	n := r.Number()
	if n >= hashslot.Count {
		r.Fail()
		return 0
	}
	return uint16(n)
}
