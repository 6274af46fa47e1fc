package rdb

import (
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// Parts splits a large value for transfer to another shard. Each part is a DUMP-like payload with
// some of the elements, and the receiver adds it to the value with Grow. Neither side ever holds
// the whole serialized value.
//
// Splitting a single payload into byte ranges and decoding it at the end would need twice the
// memory, and would block the receiver for seconds.
type Parts struct{ pieces Pieces }

// NewParts starts splitting a value, which must not change until the last part. The caller must
// call Release.
func NewParts(value *keyspace.Frozen) *Parts {
	e := Encoder{}
	return &Parts{Pieces{value: value, form: e.frozenType(value)}}
}

// Release releases the frozen value.
func (p *Parts) Release() { p.pieces.Release() }

// Next appends the next part to dst, and reports whether more follow. A part has about size bytes
// and at least one element. A stream's metadata and consumer groups are in the last part.
func (p *Parts) Next(dst []byte, size int) (_ []byte, more bool) {
	start := len(dst)
	e, v := Encoder{buf: append(dst, p.pieces.form), Uncompressed: true}, p.pieces.value
	if v.Kind() == keyspace.KindObject {
		more = p.nextOfObject(&e, size)
		return e.footed(start), more
	}
	if p.pieces.IsString() {
		b := v.Str()[p.pieces.next:]
		b = b[:min(len(b), size)]
		e.length(uint64(len(b)))
		e.buf = append(e.buf, b...)
		p.pieces.next += len(b)
		return e.footed(start), p.pieces.next < len(v.Str())
	}
	count, from := len(e.buf)+1, p.pieces.next
	e.buf = append(e.buf, len32, 0, 0, 0, 0)
	if more = p.pieces.Write(&e, len(e.buf)+size); more && p.pieces.next == v.Len() { // the groups of a stream
		p.pieces.Write(&e, math.MaxInt)
		more = false
	}
	binary.BigEndian.PutUint32(e.buf[count:], uint32(p.pieces.next-from))
	return e.footed(start), more
}

// Grow adds the next part from Parts.Next to v, which starts as the result of Seed.
func Grow(v *keyspace.Value, part []byte) error {
	_, err := (&Decoder{grows: v}).Dump(part)
	return err
}

// Seed returns an empty value of the right type, given the first part. For a string, it reserves
// capacity bytes.
func Seed(part []byte, capacity int) keyspace.Value {
	if len(part) == 0 {
		return keyspace.Value{}
	}
	return seedOf(part[0], capacity)
}

// seedOf returns an empty value of an RDB type, in the encoding for large values.
func seedOf(valueType byte, capacity int) keyspace.Value {
	switch valueType {
	case typeListQuick2:
		return keyspace.NewListValue(&keyspace.List{})
	case typeSet:
		return keyspace.NewSetValue(keyspace.NewSetTable(0))
	case typeZSet2:
		return keyspace.NewZSetValue(keyspace.NewBigZSet(0))
	case typeHash, typeHashTimed:
		return keyspace.NewHashValue(keyspace.NewHashTable(0))
	case typeStream2, typeStream3, typeStreamOwn:
		return keyspace.NewStreamValue(&keyspace.Stream{})
	case typeModule2:
		return keyspace.NewObjectValue(&incoming{})
	}
	return keyspace.NewOwnedString(make([]byte, 0, min(capacity, keyspace.MaxString)))
}

// grow decodes a part into d.grows.
func (d *Decoder) grow(valueType byte) error {
	v, its := d.grows, seedOf(valueType, 0)
	if v.Kind() != its.Kind() {
		return malformed("a part of type %d for a %s", valueType, v.Kind())
	}
	switch valueType {
	case typeString:
		b, err := d.blob()
		if err == nil && v.StrLen()+len(b) > keyspace.MaxString {
			err = malformed("a string of more than %d bytes", keyspace.MaxString)
		}
		if err == nil {
			v.Append(b)
		}
		return err
	case typeModule2:
		return d.growObject(v)
	case typeListQuick2, typeSet, typeZSet2, typeHash, typeHashTimed, typeStream2, typeStream3, typeStreamOwn:
		_, err := d.value(valueType)
		return err
	}
	return malformed("a part of type %d", valueType)
}

// ends reports whether a stream's part ends after its entries, which means that it is not the last.
func (d *Decoder) ends() bool { return d.grows != nil && errors.Is(d.src.fill(), io.EOF) }
