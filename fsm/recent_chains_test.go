package fsm

import (
	"errors"
	"testing"
)

// TestDivergenceWithEntriesInFlight checks that an entry's digest is compared even if other entries
// were applied after the state that it describes.
func TestDivergenceWithEntriesInFlight(t *testing.T) {
	const inFlight, entries = 32, 200
	m := New(Options{Databases: 1})
	chains := make([]uint64, entries+1)
	for index := uint64(1); index <= entries; index++ {
		h := Header{Seq: index, Applied: index - min(index, inFlight)}
		if h.Chain = chains[h.Applied]; index == entries {
			h.Chain++
		}
		err := m.Apply(index, AppendHeader(nil, h), nil)
		if errors.As(err, new(*DivergedError)) != (index == entries) {
			t.Fatalf("entry %d: %v", index, err)
		}
		chains[index] = m.Chain()
	}
}
