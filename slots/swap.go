package slots

import (
	"errors"
	"fmt"
)

// Swap records a SWAPDB across the shards of a server in plain mode. Each shard swaps the databases
// in its own log, once per Number. No slot changes its owner meanwhile, because its keys could be
// swapped twice or not at all. The swap survives node failures: any node can apply it to the
// remaining shards and then mark it as done.
type Swap struct {
	ID     string `json:"id"` // lets the requester recognize its swap
	Number uint64 `json:"number,omitempty"`
	A      int    `json:"a"`
	B      int    `json:"b"`
	Done   bool   `json:"done,omitempty"` // The record stays until the next swap, to detect retries.
}

// Swaps reports whether a Swap is under way.
func (m *Map) Swaps() bool { return m.Swap != nil && !m.Swap.Done }

var errSwaps = errors.New("databases are being swapped")

// beginSwap records a Swap, and gives it a higher number than all earlier ones.
func (m *Map) beginSwap(s *Swap) (*Map, error) {
	switch {
	case m.Swap != nil && m.Swap.ID == s.ID:
		return nil, nil
	case m.Swaps():
		return nil, errSwaps
	case s.ID == "" || s.A < 0 || s.B < 0 || s.A == s.B:
		return nil, fmt.Errorf("databases %d and %d cannot be swapped", s.A, s.B)
	}
	next := m.Clone()
	next.Swap = &Swap{ID: s.ID, Number: next.Version, A: s.A, B: s.B}
	return next, nil
}

func (m *Map) endSwap(number uint64) (*Map, error) {
	if !m.Swaps() || m.Swap.Number != number {
		return nil, nil
	}
	next, done := m.Clone(), *m.Swap
	done.Done = true
	next.Swap = &done
	return next, nil
}
