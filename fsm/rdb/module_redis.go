package rdb

import (
	"fmt"
	"iter"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file reads and writes objects in the layouts of Redis's modules; see keyspace.RedisCodec.
//
// State that a layout cannot hold follows the value as an auxiliary field, the supplement. Redis
// ignores unknown fields in a file, and whatever follows the value in a payload, so one backup
// serves both servers. Spare bits inside the value would need no field, but Redis would keep them
// while it changes the value, and return them stale.

// supplementField is the opcode and the name of the field.
const supplementField = "\xfa\x0dquorate-value"

// An objectEncoding is an object in the layout that an Encoder has chosen.
type objectEncoding struct {
	id         uint64
	items      iter.Seq[[]byte]
	supplement []byte
}

func ownEncoding(o keyspace.Object) objectEncoding {
	return objectEncoding{id: o.Type().ID, items: o.Encode(objectChunk)}
}

func (e *Encoder) encodingOf(o keyspace.Object, key []byte) objectEncoding {
	t := o.Type()
	if !e.Modules || t.Redis == nil {
		return ownEncoding(o)
	}
	version, ok := t.Redis.Version(o)
	if !ok {
		return ownEncoding(o)
	}
	items := func(yield func([]byte) bool) {
		w := itemWriter{yield: yield}
		t.Redis.Write(o, key, &w)
		w.flush(1)
	}
	return objectEncoding{t.RedisID | uint64(version), items, t.Redis.Supplement(o)}
}

// endObject writes what follows the items.
func (e *Encoder) endObject(o objectEncoding) {
	if e.length(moduleEnd); o.supplement != nil {
		e.buf = append(e.buf, supplementField...)
		e.blob(o.supplement)
	}
}

// redisObject reads what follows the module ID. It consumes an unsupported value completely.
//
// Whatever a codec rejects is unsupported and not malformed, if its items are well formed: Redis
// stores values that break its own invariants. The checksum reveals real damage.
func (d *Decoder) redisObject(t *keyspace.ObjectType, version int) (v keyspace.Value, err error) {
	r := itemReader{d: d}
	o, problem := t.Redis.Read(version, &r)
	declined := problem != nil
	if declined {
		r.skipRest()
	} else {
		r.expect(moduleEnd)
	}
	if r.err == nil && problem == nil && d.src.accept(supplementField) {
		var supplement []byte
		if supplement, r.err = d.blob(); r.err == nil {
			o, problem = t.Redis.Amend(o, supplement)
		}
	}
	switch {
	case r.err != nil:
		return v, r.err
	case declined:
		return v, d.unsupported("value of type %s: %w", t.Name, problem)
	case problem != nil:
		return v, malformed("value of type %s: %w", t.Name, problem)
	}
	return keyspace.NewObjectValue(o), nil
}

// Unconvertible returns the error of a keyspace.RedisCodec for a sound value that it cannot
// convert.
func Unconvertible(format string, args ...any) error {
	return &ForeignTypeError{reason: fmt.Sprintf(format, args...)}
}
