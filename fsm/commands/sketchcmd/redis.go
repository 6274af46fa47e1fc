package sketchcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file lets Bloom filters and the other sketches move between Quorate and Redis. Snapshots use
// Quorate's own encoding, so values are converted when they enter or leave the server. A value is
// portable if Redis can use it, which rules out those built with Quorate's own hash function. A
// supplement holds the state for which Redis's layout has no place, so that Quorate can read the
// value back exactly.

// redisCodec implements keyspace.RedisCodec.
type redisCodec struct{ *kind }

// supplemented is a sketch with state that Redis does not store.
type supplemented interface {
	Supplement() []byte
	Amend(supplement []byte) error
}

func (k redisCodec) Read(version int, r keyspace.ItemReader) (keyspace.Object, error) {
	if version != k.redisVersion {
		return nil, rdb.Unconvertible("its encoding has version %d, and Redis 8 writes version %d", version, k.redisVersion)
	}
	s, err := k.readRedis(r)
	return &object{k.typ, s}, err
}

func (k redisCodec) Version(o keyspace.Object) (int, bool) {
	return k.redisVersion, sketch.Portable(o.(*object).content)
}

func (redisCodec) Write(o keyspace.Object, _ []byte, w keyspace.ItemWriter) {
	o.(*object).content.(sketch.RedisWriter).WriteRedis(w)
}

func (redisCodec) Supplement(o keyspace.Object) []byte {
	if s, ok := o.(*object).content.(supplemented); ok {
		return s.Supplement()
	}
	return nil
}

func (redisCodec) Amend(o keyspace.Object, supplement []byte) (keyspace.Object, error) {
	if s, ok := o.(*object).content.(supplemented); ok {
		return o, s.Amend(supplement)
	}
	return nil, sketch.ErrInvalid
}

// Effects translates a propagated write into commands that Redis accepts too. It returns nil if the
// whole value must be sent: for a value that is not portable, or a sealed chunk, which is one in
// Quorate's own format.
func (k redisCodec) Effects(args [][]byte, e *keyspace.Entry) [][][]byte {
	loads := call.IsWord(args[0], k.prefix+"LOADCHUNK")
	if loads && isSealed(args[3]) || !loads && !sketch.Portable(e.Object().(*object).content) {
		return nil
	}
	if !loads || string(args[2]) != strconv.Itoa(headerIterator) {
		return [][][]byte{args}
	}
	all := [][][]byte{{[]byte("DEL"), args[1]}, args} // Redis refuses a header for an existing key.
	if at := e.ExpireAt(); at != 0 {
		all = append(all, [][]byte{[]byte("PEXPIREAT"), args[1], strconv.AppendInt(nil, at, 10)})
	}
	return all
}
