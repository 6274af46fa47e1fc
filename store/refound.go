package store

import (
	"errors"
	"fmt"
	"strconv"
)

// Refound makes a replica that isn't running the only member of its group, like MakeSole, in a term that no leader of the group
// as it was before has had. The replica may have had to recover: nobody is left who could bring it up to date. It can be repeated.
func (f *Files) Refound(id, addr string, term uint64) error {
	now, right, err := readTerm(f.Stable)
	if err != nil {
		return fmt.Errorf("read the term: %w", err)
	}
	if !right || now < term {
		if err := writeTerm(f.Stable, term); err != nil {
			return fmt.Errorf("write the term: %w", err)
		}
	}
	if err := errors.Join(f.NoteLoss(), f.Stable.Set([]byte(keyRecovering), nil)); err != nil {
		return err
	}
	return f.MakeSole(id, addr)
}

// LastEntry returns term and index of the last entry that this replica has, in its log or its snapshot; zeros: none.
func (r *Replica) LastEntry() (term, index uint64) {
	stats := r.raft.Stats() // the library reports the term nowhere else
	for _, name := range []string{"last_log_term", "last_snapshot_term"} {
		n, _ := strconv.ParseUint(stats[name], 10, 64) // the library has written it
		term = max(term, n)
	}
	return term, r.raft.LastIndex()
}
