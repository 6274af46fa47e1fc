package cluster

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net"
	"sync"

	"github.com/quorate/quorate/manager/state"
)

// Machines may restart with new addresses, even all at once. The system database then has no
// majority, so it cannot store the new addresses. Each manager therefore keeps an address book
// outside the state. It tries the other machines' last addresses and host names, and learns further
// addresses from any machine that responds. The addresses are written to the state once the system
// database is available.
//
// If all addresses have changed and no host name resolves to a new one, the operator must supply an
// address with "quorate manager --peer".

// AddressBook maps machine IDs to their current addresses. Safe for concurrent use.
type AddressBook struct {
	path string

	mu  sync.Mutex
	now map[int]MachineAddress
}

// MachineAddress is an address with a timestamp, both reported by the machine itself. The newest
// entry wins, regardless of which machine relays it.
type MachineAddress struct {
	Address string `json:"address"`
	Since   int64  `json:"since"` // Unix time in ms
}

// OpenAddressBook loads the address book at path. A missing file yields an empty book.
func OpenAddressBook(path string) (*AddressBook, error) {
	b := &AddressBook{path: path, now: map[int]MachineAddress{}}
	err := state.ReadJSON(path, &b.now)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return b, err
}

// Note merges newer entries into the book, and reports whether any address has changed.
func (b *AddressBook) Note(all map[int]MachineAddress) (news bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, at := range all {
		if net.ParseIP(at.Address) != nil && b.now[id].Since < at.Since {
			news = news || b.now[id].Address != at.Address
			b.now[id] = at
		}
	}
	if news {
		err = state.WriteJSON(b.path, b.now)
	}
	return news, err
}

// All returns all addresses.
func (b *AddressBook) All() map[int]MachineAddress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.now)
}

// Locate returns a copy of s with the machines' current addresses, or s itself if none differs.
func (b *AddressBook) Locate(s *state.State) *state.State {
	moved := b.Moved(s)
	if len(moved) == 0 {
		return s
	}
	s = s.Clone()
	for id, address := range moved {
		s.Machines[id].Address = address
	}
	return s
}

// Moved returns the current addresses that differ from those in s.
func (b *AddressBook) Moved(s *state.State) map[int]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	moved := map[int]string{}
	for id, at := range b.now {
		if s.Machines[id] != nil && s.Machines[id].Address != at.Address {
			moved[id] = at.Address
		}
	}
	return moved
}

func text(v any) string {
	b, _ := json.Marshal(v) // only used for logging
	return string(b)
}
