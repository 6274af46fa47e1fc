package store

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// MakeSole makes a stopped replica the only member of its group. Its whole log then counts as
// committed, and entries that only other replicas have are lost. The caller must isolate the former
// members, which could still elect a leader among themselves. MakeSole is idempotent.
//
// raft.RecoverCluster would write a full snapshot with the new configuration. Appending a
// configuration entry has the same effect, and is fast and atomic.
func (f *Files) MakeSole(id, addr string) error {
	sole := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(addr)}}}
	term, _, err := readTerm(f.Stable)
	if err != nil {
		return fmt.Errorf("read the term: %w", err)
	}
	last, err := f.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the log's end: %w", err)
	}
	if last > 0 {
		var l raft.Log
		if err := f.Log.GetLog(last, &l); err != nil {
			return fmt.Errorf("read the log's last entry: %w", err)
		}
		if l.Type == raft.LogConfiguration {
			if now := raft.DecodeConfiguration(l.Data).Servers; len(now) == 1 && now[0].ID == raft.ServerID(id) && now[0].Suffrage == raft.Voter {
				return nil
			}
		}
		term = max(term, l.Term)
	}
	snaps, err := f.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if len(snaps) > 0 && snaps[0].Index > last {
		last, term = snaps[0].Index, max(term, snaps[0].Term)
	}
	if last == 0 {
		return fmt.Errorf("there is nothing in this replica")
	}
	return f.Log.StoreLogs([]*raft.Log{{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(sole)}})
}
