package rdb

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
)

// A keyspace.Object is stored as a sequence of tagged items, like the value of a Redis module. Types
// see only the canonical form, in which numbers are as short as possible and strings are plain bytes.
// The Decoder converts what other servers write.

// ModuleID returns the ID for a name of nine letters, digits, hyphens or underscores, and a version
// below 1024. It panics for any other input.
func ModuleID(name string, version int) (id uint64) {
	if len(name) != 9 || strings.Trim(name, moduleAlphabet) != "" || version>>keyspace.VersionBits != 0 {
		panic("rdb: module ID " + name + " needs nine characters of [A-Za-z0-9_-] and a version below 1024")
	}
	for _, c := range []byte(name) {
		id = id<<6 | uint64(strings.IndexByte(moduleAlphabet, c))
	}
	return id<<keyspace.VersionBits | uint64(version)
}

// An ItemTag is the type of an item.
type ItemTag uint8

// The types of items.
const (
	SignedItem   ItemTag = moduleSigned
	UnsignedItem ItemTag = moduleUnsigned
	FloatItem    ItemTag = moduleFloat
	DoubleItem   ItemTag = moduleDouble
	StringItem   ItemTag = moduleString
)

// AppendUnsignedItem appends an integer. Convert a signed one to uint64.
func AppendUnsignedItem(dst []byte, n uint64) []byte { return appendTagged(dst, moduleUnsigned, n) }

// AppendFloatItem appends a float32.
func AppendFloatItem(dst []byte, f float32) []byte {
	return binary.LittleEndian.AppendUint32(append(dst, moduleFloat), math.Float32bits(f))
}

// AppendDoubleItem appends a float64.
func AppendDoubleItem(dst []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(append(dst, moduleDouble), math.Float64bits(f))
}

// AppendStringItem appends a string.
func AppendStringItem(dst, s []byte) []byte { return append(AppendStringHeader(dst, len(s)), s...) }

// AppendStringHeader begins a string of n bytes, which the caller appends, possibly in later chunks.
func AppendStringHeader(dst []byte, n int) []byte { return appendTagged(dst, moduleString, uint64(n)) }

func appendTagged(dst []byte, tag byte, n uint64) []byte {
	e := Encoder{buf: append(dst, tag)}
	e.length(n)
	return e.buf
}

// An Item is one decoded item. Tag says which of the other fields is set.
type Item struct {
	Tag    ItemTag
	Number uint64
	Float  float64
	Bytes  []byte // Valid only until the visitor returns.
}

// Items reassembles items from chunks, for keyspace.ObjectType.Decode. The zero value is ready.
type Items struct {
	rest []byte // The beginning of an incomplete item.
}

// Add calls visit for each item that chunk completes, and stops at the first error. A nil chunk marks
// the end of the input, where an incomplete item is an error.
func (r *Items) Add(chunk []byte, visit func(Item) error) error {
	if chunk == nil && len(r.rest) > 0 {
		return malformed("the value ends inside an item")
	}
	for r.rest = append(r.rest, chunk...); len(r.rest) > 0; {
		item, size, err := parseItem(r.rest)
		if err != nil || size == 0 {
			return err
		}
		if err := visit(item); err != nil {
			return err
		}
		r.rest = r.rest[size:]
	}
	r.rest = nil
	return nil
}

// CutLongString returns the length and the first bytes of a string item at the start of chunk. The
// length is 0 if there is no such item, or if it is shorter than 16 KiB.
func CutLongString(chunk []byte) (length int, rest []byte) {
	if len(chunk) < 6 || chunk[0] != moduleString || chunk[1] != len32 {
		return 0, chunk
	}
	return int(binary.BigEndian.Uint32(chunk[2:])), chunk[6:]
}

// parseItem returns the first item of b and its size, which is 0 if the item is incomplete.
func parseItem(b []byte) (item Item, size int, err error) {
	var head [10]byte // Padding lets each case read its header before the length is checked.
	copy(head[:], b)
	switch item.Tag = ItemTag(head[0]); {
	case item.Tag < SignedItem || item.Tag > StringItem:
		return item, 0, malformed("item of unknown type %d", item.Tag)
	case item.Tag == FloatItem:
		item.Float, size = float64(math.Float32frombits(binary.LittleEndian.Uint32(head[1:]))), 5
	case item.Tag == DoubleItem:
		item.Float, size = math.Float64frombits(binary.LittleEndian.Uint64(head[1:])), 9
	case head[1]&encode == len6:
		item.Number, size = uint64(head[1]), 2
	case head[1]&encode == len14:
		item.Number, size = uint64(binary.BigEndian.Uint16(head[1:])&0x3fff), 3
	case head[1] == len32:
		item.Number, size = uint64(binary.BigEndian.Uint32(head[2:])), 6
	case head[1] == len64:
		item.Number, size = binary.BigEndian.Uint64(head[2:]), 10
	default:
		return item, 0, malformed("item with a length of form 0x%02x", head[1])
	}
	if size > len(b) || item.Tag == StringItem && item.Number > uint64(len(b)-size) {
		return item, 0, nil
	}
	if item.Tag == StringItem {
		end := size + int(item.Number)
		return Item{Tag: StringItem, Bytes: b[size:end:end]}, end, nil
	}
	return item, size, nil
}
