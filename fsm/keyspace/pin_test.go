package keyspace

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/internal/pin"
	"github.com/quorate/quorate/internal/slab"
)

// TestPinnedString checks that a change leaves pinned bytes alone, has its usual result, and
// happens in place again once the pin is removed.
func TestPinnedString(t *testing.T) {
	old, other := bytes.Repeat([]byte("a"), pin.MinBytes), bytes.Repeat([]byte("b"), pin.MinBytes)
	for name, change := range map[string]func(*Value){
		"overwrite": func(v *Value) {
			if !v.overwrite(other) {
				*v = NewString(other)
			}
		},
		"SetRange": func(v *Value) { v.SetRange(5, other[:9]) },
		"Raw":      func(v *Value) { v.Raw(0)[5] = 'b' },
	} {
		pinned, released := NewString(old), NewString(old)
		held, free := pinned.Str(nil), released.Str(nil)
		pin.Add(held)
		pin.Add(free)
		change(&pinned)
		pin.Remove(held)
		pin.Remove(free)
		change(&released)
		if !bytes.Equal(held, old) {
			t.Errorf("%s changed pinned bytes", name)
		}
		if !bytes.Equal(pinned.Str(nil), released.Str(nil)) || pinned.MemUsage() != released.MemUsage() {
			t.Errorf("the result of %s depends on the pin", name)
		}
		if &released.Str(nil)[0] != &free[0] {
			t.Errorf("%s copied a string that is not pinned", name)
		}
	}
}

func TestNotPinnable(t *testing.T) {
	for name, v := range map[string]Value{
		"an integer":                              NewInt(1<<50 + 1<<16),
		"a string in a slab":                      NewString(make([]byte, slab.Max)),
		"a string just above the limit":           NewOwnedString(make([]byte, pin.MaxBytes+1)),
		"a string that can grow beyond the limit": NewOwnedString(make([]byte, pin.MinBytes, pin.MaxBytes+pin.MaxBytes>>(mantissaBits-1))),
	} {
		if v.Pinnable() {
			t.Errorf("%s can be pinned", name)
		}
	}
}
