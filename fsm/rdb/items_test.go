package rdb

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"
)

// readItems passes b to Items in chunks of the given size, reusing one buffer.
func readItems(b []byte, size int) (all []Item, err error) {
	var r Items
	keep := func(item Item) error {
		item.Bytes = bytes.Clone(item.Bytes)
		all = append(all, item)
		return nil
	}
	buf := make([]byte, size)
	for chunk := range slices.Chunk(b, size) {
		if err := errors.Join(r.Add(buf[:copy(buf, chunk)], keep), r.Add([]byte{}, keep)); err != nil {
			return nil, err
		}
	}
	err = r.Add(nil, keep)
	return all, err
}

func TestItems(t *testing.T) {
	var stream []byte
	var want []Item
	check := func(got []byte, encoding string, item Item) {
		t.Helper()
		if string(got) != encoding {
			t.Errorf("%+v is encoded as %q, want %q", item, got, encoding)
		}
		for n := 1; n < len(got); n++ {
			if _, err := readItems(got[:n], 3); err == nil {
				t.Errorf("the first %d bytes of %q are accepted", n, got)
			}
		}
		stream, want = append(stream, got...), append(want, item)
	}
	unsigned := func(n uint64, encoding string) {
		t.Helper()
		check(AppendUnsignedItem(nil, n), encoding, Item{Tag: UnsignedItem, Number: n})
	}
	unsigned(0, "\x02\x00")
	unsigned(63, "\x02\x3f")
	unsigned(64, "\x02\x40\x40")
	unsigned(16383, "\x02\x7f\xff")
	unsigned(16384, "\x02\x80\x00\x00\x40\x00")
	unsigned(math.MaxUint32, "\x02\x80\xff\xff\xff\xff")
	unsigned(1<<32, "\x02\x81\x00\x00\x00\x01\x00\x00\x00\x00")
	unsigned(math.MaxUint64, "\x02\x81\xff\xff\xff\xff\xff\xff\xff\xff")
	check(appendTagged(nil, moduleSigned, 5), "\x01\x05", Item{Tag: SignedItem, Number: 5})
	check(AppendFloatItem(nil, 1.5), "\x03\x00\x00\xc0\x3f", Item{Tag: FloatItem, Float: 1.5})
	check(AppendDoubleItem(nil, -2), "\x04\x00\x00\x00\x00\x00\x00\x00\xc0", Item{Tag: DoubleItem, Float: -2})
	long := bytes.Repeat([]byte("a"), 100)
	check(AppendStringItem(nil, long), "\x05\x40\x64"+string(long), Item{Tag: StringItem, Bytes: long})
	check(AppendStringItem(nil, []byte("12")), "\x05\x0212", Item{Tag: StringItem, Bytes: []byte("12")})
	check(AppendStringItem(nil, nil), "\x05\x00", Item{Tag: StringItem, Bytes: []byte{}})

	for size := 1; size <= len(stream); size++ {
		if got, err := readItems(stream, size); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("chunks of %d bytes: got %v, %v, want %v", size, got, err, want)
		}
	}
}

func TestMalformedItems(t *testing.T) {
	for name, items := range map[string]string{
		"end marker":          "\x00",
		"unknown tag":         "\x06\x00",
		"unknown length form": "\x02\x82\x00",
		"integer string":      "\x05\xc0\x01",
		"huge string":         "\x05\x81\xff\xff\xff\xff\xff\xff\xff\xffabc",
	} {
		if got, err := readItems([]byte(items), 1); err == nil {
			t.Errorf("%s: got %v, want an error", name, got)
		}
	}
}

func TestItemsStopAtVisitorError(t *testing.T) {
	stop, visits := errors.New("stop"), 0
	err := new(Items).Add([]byte("\x02\x01\x02\x02"), func(Item) error { visits++; return stop })
	if !errors.Is(err, stop) || visits != 1 {
		t.Errorf("got %v after %d visits", err, visits)
	}
}

func TestModuleID(t *testing.T) {
	for name, want := range map[string]uint64{"AAAAAAAAB": 1<<10 | 3, "ReJSON-RL": 0x45e25238df912c03} {
		if id := ModuleID(name, 3); id != want || moduleName(id) != name {
			t.Errorf("%s has the ID %#x, want %#x", name, id, want)
		}
	}
	for name, version := range map[string]int{"short": 0, "ten-chars0": 0, "with.dots": 0, "too-large": 1024, "negative0": -1} {
		func() {
			defer func() { _ = recover() }()
			t.Errorf("ModuleID(%q, %d) returns %#x, want a panic", name, version, ModuleID(name, version))
		}()
	}
}
