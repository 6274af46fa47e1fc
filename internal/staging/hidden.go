package staging

import (
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
)

// This file carries internal metadata, which clients cannot see as keys, through a backup and its
// restore. Without it, a retried ONCE could run its command a second time, and LEASE ACQUIRE could
// return a token that it has returned before.

// AuxHidden is the auxiliary RDB field for one Hidden value. Redis and earlier releases ignore it.
const AuxHidden = "quorate-hidden"

// Hidden is a string from the hidden metadata database that belongs in a backup: a stored reply of ONCE,
// or the last fencing token of a slot.
type Hidden struct {
	Key, Value []byte
	ExpireAt   int64 // Zero for a token.
}

// Append encodes the value.
func (h Hidden) Append(dst []byte) []byte {
	return wire.AppendNumbers(wire.AppendBytes(wire.AppendBytes(dst, h.Key), h.Value), uint64(h.ExpireAt))
}

// ReadHidden decodes the result of Append. It reports an error through r.
func ReadHidden(r *wire.Reader) Hidden {
	return Hidden{Key: r.Bytes(), Value: r.Bytes(), ExpireAt: int64(r.Number())}
}

// Write adds the value to an RDB file.
func (h Hidden) Write(e *rdb.Encoder) { e.Aux(AuxHidden, string(h.Append(nil))) }

// HiddenIn returns the value that Write has put into a record. It refers to the record's memory.
func HiddenIn(rec *rdb.Record) (h Hidden, ok bool) {
	if rec.Kind != rdb.AuxField || string(rec.Name) != AuxHidden {
		return h, false
	}
	r := wire.Reader{Rest: rec.Text}
	h = ReadHidden(&r)
	return h, r.Done()
}
