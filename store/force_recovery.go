package store

import (
	"errors"
	"fmt"
	"strconv"
)

// Refound recovers a group that has lost its majority. Like MakeSole, it makes a stopped replica
// the only member. It also raises the stored term to term, which must exceed that of any earlier
// leader, and records that writes may be lost. It clears the recovering state, because no peer is
// left to catch up from. A stored term that is damaged is replaced, whatever it was. Refound is
// idempotent.
func (f *Files) Refound(id, addr string, term uint64) error {
	now, intact, err := readTerm(f.Stable)
	if err != nil {
		return fmt.Errorf("read the term: %w", err)
	}
	if !intact || now < term {
		if err := writeTerm(f.Stable, term); err != nil {
			return fmt.Errorf("write the term: %w", err)
		}
	}
	if err := errors.Join(f.NoteLoss(), f.Stable.Set([]byte(keyRecovering), nil)); err != nil {
		return err
	}
	return f.MakeSole(id, addr)
}

// LastEntry returns the term and index of the last entry in this replica's log or snapshot, or
// zeros if there is none. A recovery compares these to choose the survivor with the newest log.
func (r *Replica) LastEntry() (term, index uint64) {
	stats := r.raft.Stats() // the library reports the term nowhere else
	for _, name := range []string{"last_log_term", "last_snapshot_term"} {
		n, _ := strconv.ParseUint(stats[name], 10, 64) // The library always formats a valid number.
		term = max(term, n)
	}
	return term, r.raft.LastIndex()
}
