package rdb

import (
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// Parts is a large value on its way to another group, in payloads like those of DUMP that have some of its elements each. Grow puts them together,
// one after the other, so that nobody ever needs the whole value but as what it is: neither to send it nor to take it.
//
// The other choice was to cut one payload of the value into pieces of bytes, and to read them when all are there. It would need the memory twice
// at the end, and the one who reads could do nothing else for seconds.
type Parts struct{ pieces Pieces }

// NewParts begins with the first part of a value that nobody changes until the last. Release must follow.
func NewParts(value *keyspace.Frozen) *Parts {
	e := Encoder{}
	return &Parts{Pieces{value: value, form: e.frozenType(value)}}
}

// Release gives the value back.
func (p *Parts) Release() { p.pieces.Release() }

// Next appends the next part to dst, of about so many bytes and with at least one element, and reports whether there are more. What a stream has beside
// its entries stands in the last one.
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

// Grow adds the next part of a value, as Parts has written it, to what the parts before have made; Seed returns what there is before the first.
func Grow(v *keyspace.Value, part []byte) error {
	_, err := (&Decoder{grows: v}).Dump(part)
	return err
}

// Seed returns a value without elements for the parts of one: this is the first. A string has room for so many bytes.
func Seed(part []byte, room int) keyspace.Value {
	if len(part) == 0 {
		return keyspace.Value{}
	}
	return seedOf(part[0], room)
}

// seedOf returns an empty value of a type, held as large ones are.
func seedOf(valueType byte, room int) keyspace.Value {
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
	return keyspace.NewOwnedString(make([]byte, 0, min(room, keyspace.MaxString)))
}

// grow reads a part into the value that grows.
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

// ends reports whether a part of a stream ends here: there are more.
func (d *Decoder) ends() bool { return d.grows != nil && errors.Is(d.src.fill(), io.EOF) }
