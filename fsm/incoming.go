package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file is the receiving side of slot migration. The source shard encodes the keys of the
// moving slots in chunks (Outgoing). The target converts each chunk to commands, mostly RESTORE and
// DEL, and commits them in its own log as one transaction (Into). A ticket identifies the migration
// attempt to which a chunk belongs; see sealed.go.

// ErrOutgoing means that a chunk was not written by an Outgoing.
var ErrOutgoing = errors.New("malformed keys on their way to another group")

// Incoming returns the commands that store a chunk from an Outgoing, for Into. They refer to b.
func Incoming(b []byte) (ops []Op, err error) {
	r := chunkReader{txBuffers: new(txBuffers), rest: b}
	return r.read()
}

// WithChunk calls use with the result of Incoming and Into, whose memory it then reuses unless use fails.
func WithChunk(ticket string, number uint64, chunk []byte, use func(Op) error) (err error) {
	r, tx := chunkReader{txBuffers: idleTxBuffers.Get().(*txBuffers), rest: chunk}, Into(ticket, number, nil)
	r.ops = append(r.ops, tx.Tx...)
	if tx.Tx, err = r.read(); err != nil {
		return err
	}
	if err = use(tx); err == nil {
		r.release()
	}
	return err
}

// A chunkReader converts the records of a chunk to commands.
type chunkReader struct {
	*txBuffers
	rest   []byte
	digits []byte // Backs the numeric arguments.
	err    error

	restore *Command
	words   struct{ restore, replace, absolute, idle, frequency []byte }
}

// read converts all records. Besides keys, a chunk can carry state that must follow them: the
// latest time given to a script, the state of change captures, and cached scripts.
func (r *chunkReader) read() ([]Op, error) {
	w := &r.words
	w.restore, w.replace, w.absolute, w.idle, w.frequency = []byte("RESTORE"), []byte("REPLACE"), []byte("ABSTTL"), []byte("IDLETIME"), []byte("FREQ")
	r.restore = writeNamed("RESTORE")
	for len(r.rest) > 0 && r.err == nil {
		switch kind := r.bytes(1)[0]; kind &^ accessedKey {
		case scriptTimeKind:
			r.ops = append(r.ops, ScriptTime(int64(r.number())))
		case capturesKind:
			r.ops = append(r.ops, CaptureMessage(r.bytes(r.number())).Op())
		case movedScriptKind:
			r.ops = append(r.ops, cacheOp(r.bytes(r.number())))
		default:
			r.key(kind)
		}
	}
	if r.err != nil {
		return nil, r.err
	}
	return r.ops, nil
}

func (r *chunkReader) key(kind byte) {
	var db uint64
	if kind&inOtherDB != 0 {
		if db = r.number(); db >= MostDatabases && db != keyspace.Aside {
			r.err = fmt.Errorf("%w: database %d", ErrOutgoing, db)
			return
		}
	}
	switch key := r.bytes(r.number()); kind &^ (accessedKey | inOtherDB) {
	case deletedKey:
		r.ops = append(r.ops, Op{Cmd: writeNamed("DEL"), DB: int(db), Args: [][]byte{[]byte("DEL"), key}, Slot: -1})
	case wholeKey, partOfKey:
		r.value(kind, int(db), key)
	default:
		r.err = ErrOutgoing
	}
}

// value converts the record of a value to a RESTORE. A large value comes in parts, and a marker
// (partOp) precedes the RESTORE of each.
func (r *chunkReader) value(kind byte, db int, key []byte) {
	const payload = 3
	first, w := len(r.args), &r.words
	r.args = append(r.args, w.restore, key, r.decimal(r.number()), nil, w.replace, w.absolute)
	// The idle time and the LFU counter are each sent plus one, because 0 means unknown.
	if kind&accessedKey != 0 {
		for _, option := range [...][]byte{w.idle, w.frequency} {
			if n := r.number(); n > 0 {
				r.args = append(r.args, option, r.decimal(n-1))
			}
		}
	}
	if kind&partOfKey != 0 {
		r.ops = append(r.ops, partOp(r.number(), r.number()))
	}
	if size := r.bytes(8); r.err == nil {
		r.args[first+payload] = r.bytes(binary.BigEndian.Uint64(size))
		r.ops = append(r.ops, Op{Cmd: r.restore, DB: db, Slot: -1, Args: slices.Clip(r.args[first:])})
	}
}

func (r *chunkReader) decimal(n uint64) []byte {
	start := len(r.digits)
	r.digits = strconv.AppendUint(r.digits, n, 10)
	return slices.Clip(r.digits[start:])
}

func (r *chunkReader) number() uint64 {
	n, used := binary.Uvarint(r.rest)
	if used <= 0 {
		r.err = ErrOutgoing
		return 0
	}
	r.rest = r.rest[used:]
	return n
}

func (r *chunkReader) bytes(n uint64) (b []byte) {
	if n > uint64(len(r.rest)) {
		r.err = ErrOutgoing
		return nil
	}
	b, r.rest = r.rest[:n:n], r.rest[n:]
	return b
}

// reserve makes space in the keyspace for the keys at the start of ops that share a slot, and
// returns their number. A slot's table otherwise grows by small steps, which would copy each key
// many times.
func (tr *Transfer) reserve(ops []Op, slot uint16) int {
	const worthwhile = 16 // Keys that are sent again come in random order, and mostly exist.
	n := 1
	for n < len(ops) && ops[n].Cmd == ops[0].Cmd && ops[n].DB == ops[0].DB && hashslot.Of(ops[n].Args[1]) == slot {
		n++
	}
	if n >= worthwhile {
		tr.m.ks.Reserve(ops[0].DB, slot, n)
	}
	return n
}
