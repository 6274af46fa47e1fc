package rdb

import (
	"math/bits"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file encodes and decodes objects: values beyond Redis's six core types, such as JSON
// documents and time series. Each type converts its content to and from items, which are tagged
// numbers and strings. Like the value of a Redis module, an object is stored as RDB type 7: its
// module ID, its items, and a zero.

// objectChunk is the size in bytes of the chunks that are passed to and from an object's type.
const objectChunk = 64 << 10

func (e *Encoder) objectValue(o keyspace.Object, key []byte) byte {
	encoding := e.encodingOf(o, key)
	e.length(encoding.id)
	for chunk := range encoding.items {
		e.Append(chunk)
	}
	e.endObject(encoding)
	return typeModule2
}

func (d *Decoder) objectValue() (v keyspace.Value, err error) {
	id, err := d.src.count()
	if err != nil {
		return v, err
	}
	b := objectBuilder{typ: keyspace.ObjectTypeByID(id), id: id}
	if id == incomingType.ID && (d.Limits == nil || d.db >= keyspace.MostDatabases) {
		b.typ = incomingType // Only a shard's own state can contain one.
	}
	if b.typ == nil {
		return v, d.unknownModule(id)
	}
	if b.typ.IsRedisID(id) {
		return d.redisObject(b.typ, int(id-b.typ.RedisID))
	}
	var items []byte
	for more := true; more; {
		if d.src.accept(longString) {
			if items, err = d.streamString(&b, items); err != nil {
				return v, err
			}
			continue
		}
		if items, more, err = d.appendItem(items); err != nil {
			return v, err
		}
		if len(items) >= objectChunk || !more {
			if err := b.add(items); err != nil {
				return v, err
			}
			items = items[:0]
		}
	}
	return b.finish()
}

// longString begins an uncompressed string item whose length has 32 bits.
var longString = string([]byte{moduleString, len32})

// streamString passes items and the rest of such a string to b, in chunks. It returns items, emptied.
func (d *Decoder) streamString(b *objectBuilder, items []byte) ([]byte, error) {
	swapped, err := d.src.uint32()
	n := bits.ReverseBytes32(swapped)
	if err == nil && n > maxString {
		return nil, malformed("string of %d bytes", n)
	}
	items = AppendStringHeader(items, int(n))
	for err == nil && (n > 0 || len(items) > 0) {
		part := min(n, objectChunk)
		if items, err = d.src.append(items, int(part)); err == nil {
			err = b.add(items)
		}
		items, n = items[:0], n-part
	}
	return items, err
}

// appendItem reads the next item and appends its canonical form. It returns false at the end.
func (d *Decoder) appendItem(dst []byte) (_ []byte, more bool, err error) {
	tag, err := d.src.count()
	if err != nil || tag == moduleEnd {
		return dst, false, err
	}
	switch tag {
	case moduleSigned, moduleUnsigned:
		n, err := d.src.count()
		return appendTagged(dst, byte(tag), n), true, err
	case moduleFloat:
		dst, err = d.src.append(append(dst, moduleFloat), 4)
	case moduleDouble:
		dst, err = d.src.append(append(dst, moduleDouble), 8)
	case moduleString:
		s, err := d.bytes(&d.room)
		return AppendStringItem(dst, s), true, err
	default:
		err = malformed("item of unknown type %d", tag)
	}
	return dst, true, err
}

// objectBuilder feeds items to the decoder of a type.
type objectBuilder struct {
	typ     *keyspace.ObjectType
	id      uint64 // As it was read, with the writer's version.
	partial keyspace.Object
}

func (b *objectBuilder) add(items []byte) error {
	for chunk := range slices.Chunk(items, objectChunk) {
		if err := b.decode(chunk); err != nil {
			return err
		}
	}
	return nil
}

func (b *objectBuilder) finish() (keyspace.Value, error) {
	if err := b.decode(nil); err != nil {
		return keyspace.Value{}, err
	}
	if b.partial == nil {
		return keyspace.Value{}, malformed("value of type %s is empty", b.typ.Name)
	}
	return keyspace.NewObjectValue(b.partial), nil
}

func (b *objectBuilder) decode(chunk []byte) (err error) {
	version := int(b.id % (1 << keyspace.VersionBits))
	if b.partial, err = b.typ.Decode(version, b.partial, chunk); err != nil {
		return malformed("value of type %s: %w", b.typ.Name, err)
	}
	return nil
}
