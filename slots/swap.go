package slots

import (
	"errors"
	"fmt"
)

// Swap is a SWAPDB that is under way at the groups of a server in plain mode. Each group exchanges the databases in its own log, once for
// each number. While that is so no slot changes its group: else the keys of one would be exchanged twice, or not at all. So it is
// carried out whoever dies: any node can have the groups do what is missing, and then have the map say so.
type Swap struct {
	ID     string `json:"id"` // by which who has asked for it finds it again
	Number uint64 `json:"number,omitempty"`
	A      int    `json:"a"`
	B      int    `json:"b"`
	Done   bool   `json:"done,omitempty"` // it stays until the next one: who has asked for it may ask again
}

// Swaps reports whether a Swap is under way.
func (m *Map) Swaps() bool { return m.Swap != nil && !m.Swap.Done }

var errSwaps = errors.New("databases are being swapped")

// beginSwap enters a Swap, whose number is higher than that of all before.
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
