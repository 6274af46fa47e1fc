package rdb

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
)

// verbatim is an object that keeps the items and the version that its decoder gets.
type verbatim struct {
	version int
	items   []byte
}

var verbatimType = &keyspace.ObjectType{
	Name: "verbatim0", ID: ModuleID("verbatim0", 2), Level: 1,
	Decode: func(version int, partial keyspace.Object, chunk []byte) (keyspace.Object, error) {
		o, _ := partial.(verbatim)
		return verbatim{version, append(o.items, chunk...)}, nil
	},
	Rebuild: func([]byte, keyspace.Object) iter.Seq[[][]byte] { return nil },
}

func init() { keyspace.RegisterObjectType(verbatimType) }

func (o verbatim) Type() *keyspace.ObjectType       { return verbatimType }
func (o verbatim) MemUsage() int                    { return len(o.items) }
func (o verbatim) Clone() keyspace.Object           { return o }
func (o verbatim) Encode(size int) iter.Seq[[]byte] { return slices.Chunk(o.items, size) }

func objectDump(id uint64, body string) []byte {
	var e Encoder
	e.length(id)
	return sealed(typeModule2, string(e.Bytes())+body)
}

// TestForeignItems checks that a type gets canonical items, however another server has written them.
func TestForeignItems(t *testing.T) {
	for name, c := range map[string]struct{ foreign, canonical string }{
		"8-bit string":      {"\x05\xc0\xfb", "\x05\x02-5"},
		"16-bit string":     {"\x05\xc1\x39\x30", "\x05\x0512345"},
		"32-bit string":     {"\x05\xc2\x00\x00\x00\x80", "\x05\x0b-2147483648"},
		"compressed string": {"\x05\xc3\x05\x1e\x00a\xe0\x14\x00", "\x05\x1e" + strings.Repeat("a", 30)},
		"long length":       {"\x05\x80\x00\x00\x00\x02ab", "\x05\x02ab"},
		"long number":       {"\x02\x81\x00\x00\x00\x00\x00\x00\x00\x07", "\x02\x07"},
		"long tag":          {"\x40\x01\x07", "\x01\x07"},
		"floats":            {"\x03abcd\x04abcdefgh", "\x03abcd\x04abcdefgh"},
	} {
		// The repetitions fill several chunks.
		foreign, canonical := strings.Repeat(c.foreign, objectChunk), strings.Repeat(c.canonical, objectChunk)
		v, err := ParseDump(objectDump(ModuleID("verbatim0", 1), foreign+"\x00"), nil)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if o := v.Object().(verbatim); o.version != 1 || string(o.items) != canonical {
			t.Errorf("%s: got version %d and %.40q, want 1 and %.40q", name, o.version, o.items, canonical)
		}
		if got := AppendDump(nil, &v); !bytes.Equal(got, objectDump(verbatimType.ID, canonical+"\x00")) {
			t.Errorf("%s: written again as %.40q", name, got)
		}
	}
}

func TestMalformedObjects(t *testing.T) {
	limits := keyspace.DefaultLimits()
	for name, dump := range map[string][]byte{
		"no end marker":       objectDump(verbatimType.ID, "\x02\x01"),
		"bytes after the end": objectDump(verbatimType.ID, "\x02\x01\x00\x00"),
		"unknown tag":         objectDump(verbatimType.ID, "\x06\x01\x00"),
		"encoded number":      objectDump(verbatimType.ID, "\x02\xc0\x01\x00"),
		"short double":        objectDump(verbatimType.ID, "\x04abc\x00"),
		"huge string":         objectDump(verbatimType.ID, "\x05\x80\x10\x00\x00\x00abc\x00"),
		"bad compression":     objectDump(verbatimType.ID, "\x05\xc3\x05\x1f\x00a\xe0\x14\x00\x00"),
		"unknown type":        objectDump(ModuleID("unknown00", 0), "\x00"),
		"incomplete object":   objectDump(incomingType.ID, "\x02\x01\x00"),
	} {
		if _, err := ParseDump(dump, &limits); err == nil {
			t.Errorf("%s: the payload is accepted", name)
		}
	}
}

// TestObjectParts cuts an object at every byte, and reloads the incomplete object between parts.
func TestObjectParts(t *testing.T) {
	original := keyspace.NewObjectValue(verbatim{items: []byte("\x02\x40\x64\x05\x0512345\x03abcd")})
	for size := 1; size <= original.MemUsage()+1; size++ {
		parts := NewParts(original.Freeze())
		part, more := parts.Next(nil, size)
		v := Seed(part, 1)
		err := Grow(&v, part)
		for more && err == nil {
			if v, err = ParseDump(AppendWholeDump(nil, &v), nil); err == nil {
				part, more = parts.Next(part[:0], size)
				err = Grow(&v, part)
			}
		}
		parts.Release()
		if got := AppendDump(nil, &v); err != nil || !bytes.Equal(got, AppendDump(nil, &original)) {
			t.Fatalf("parts of %d bytes: got %q, %v", size, got, err)
		}
		if Grow(&v, part) == nil {
			t.Fatal("a complete object accepts another part")
		}
	}
}
