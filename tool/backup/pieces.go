package backup

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// defaultLargeFrom is the default of RestoreOptions.LargeFrom.
const defaultLargeFrom = 32 << 20

// pieceBytes is about how many bytes a piece has: it is one entry of the log.
const pieceBytes = 256 << 10

// piece is part of a value: commands for a transaction. It can be sent again if it isn't
// known whether it has run, but for one that has length: that command then shows it.
type piece struct {
	commands      [][][]byte
	length        string // LLEN, XLEN or ""
	before, after int64  // what it replies
}

// pieces passes on a value as pieces that build it under a key.
func pieces(key []byte, v *keyspace.Value, send func(p piece) error) error {
	p := &piecing{key: key, send: send}
	switch v.Kind() {
	case keyspace.KindString:
		p.text(v.Str(nil))
	case keyspace.KindList:
		p.length = "LLEN"
		v.List().Each(func(_ int, e []byte) bool { return p.add(1, "RPUSH", e) })
	case keyspace.KindSet:
		v.Set().Each(func(m []byte) bool { return p.add(1, "SADD", m) })
	case keyspace.KindHash:
		v.Hash().Each(func(f, e []byte) bool { return p.add(1, "HSET", f, e) })
		p.flush()
		v.Hash().EachTimed(func(f, _ []byte, at int64) bool {
			if at != 0 {
				p.command("HPEXPIREAT", string(key), strconv.FormatInt(at, 10), "FIELDS", "1", string(f))
			}
			return p.err == nil
		})
	case keyspace.KindZSet:
		v.ZSet().Range(0, v.ZSet().Len(), false, func(m []byte, score float64) bool {
			return p.add(1, "ZADD", keyspace.AppendFloat(nil, score), m)
		})
	case keyspace.KindStream:
		p.stream(v.Stream())
	case keyspace.KindObject:
		for command := range v.ObjectType().Rebuild(key, v.Object()) {
			// Each is a piece of its own, because only a single command may be repeated.
			if err := send(piece{commands: [][][]byte{command}}); err != nil {
				return err
			}
		}
	}
	p.flush()
	return p.err
}

// piecing collects commands until they are a piece.
type piecing struct {
	key     []byte
	send    func(p piece) error
	length  string
	sent    int64 // elements of the pieces before
	more    int64 // elements in commands
	size    int
	pending [][][]byte
	err     error
}

// add adds elements as arguments of a command: one command for many of them, but
// for XADD.
func (p *piecing) add(elements int64, name string, args ...[]byte) bool {
	if name == "XADD" || len(p.pending) == 0 {
		p.pending = append(p.pending, [][]byte{[]byte(name), p.key})
		p.size += len(p.key) + 64
	}
	last := &p.pending[len(p.pending)-1]
	for _, a := range args {
		*last = append(*last, bytes.Clone(a))
		p.size += len(a) + 16
	}
	if p.more += elements; p.size >= pieceBytes {
		p.flush()
	}
	return p.err == nil
}

// flush sends what was collected.
func (p *piecing) flush() {
	if len(p.pending) == 0 || p.err != nil {
		return
	}
	p.err = p.send(piece{p.pending, p.length, p.sent, p.sent + p.more})
	p.sent += p.more
	p.pending, p.more, p.size = nil, 0, 0
}

// text begins with the last byte, so that the server makes room for all of it at once.
func (p *piecing) text(b []byte) {
	last := max(0, len(b)-1)
	p.add(0, "SETRANGE", strconv.AppendInt(nil, int64(last), 10), b[last:])
	p.flush()
	for at := 0; at < len(b) && p.err == nil; at += pieceBytes {
		p.add(0, "SETRANGE", strconv.AppendInt(nil, int64(at), 10), b[at:min(len(b), at+pieceBytes)])
		p.flush()
	}
}

// command adds a command of words that may run twice.
func (p *piecing) command(words ...string) {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
		p.size += len(w) + 16
	}
	if p.pending = append(p.pending, args); p.size >= pieceBytes {
		p.flush()
	}
}

// asideOf returns a new key in a slot.
func asideOf(slot int) []byte {
	prefix := fmt.Appendf(nil, "quorate-restore:%x:", rand.Uint64())
	for n := int64(0); ; n++ {
		if key := strconv.AppendInt(prefix[:len(prefix):len(prefix)], n, 36); int(hashslot.Of(key)) == slot {
			return key
		}
	}
}
