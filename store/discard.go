package store

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// A replica that has diverged, or whose snapshot is damaged at its start, deletes its log and
// snapshots, and recovers the state from the other replicas (recovering.go). It keeps its term and
// vote. The intent is persisted first, and carried out when the files are next opened, so a deletion
// that a crash interrupts is repeated.

// keyDiscard is the stable store's key for the reason of a pending discard. If the value is empty
// or absent, none is pending.
const keyDiscard = "quorate-discard"

// SetDiscard marks the replica's log and snapshots for deletion when its files are next opened.
func (r *Replica) SetDiscard(reason string) error {
	return r.files.Stable.Set([]byte(keyDiscard), []byte(reason))
}

// DiscardIfDamaged verifies the snapshot of a replica that has failed to start. If that is damaged,
// and spared returns true for the group's members, it marks the files as SetDiscard does. It reports
// whether it has marked them.
func (f *Files) DiscardIfDamaged(spared func([]raft.Server) bool) bool {
	snapshots, ok := f.Snapshots.(*snapshotFiles)
	all, err := f.Snapshots.List()
	if !ok || err != nil || len(all) == 0 {
		return false
	}
	snapshots.verify(all[0].ID)
	last, err := f.Log.LastIndex()
	if err != nil || !snapshots.newestIsDamaged() {
		return false
	}
	members, _ := lastConfiguration(all[0].Configuration, f.Log, all[0].Index+1, last) // The log may be damaged too.
	return spared(members.Servers) && f.Stable.Set([]byte(keyDiscard), []byte(ErrSnapshotChecksum.Error())) == nil
}

// clearer is a log or snapshot store that can delete all of its content.
type clearer interface{ Clear() error }

// Discard carries out a deletion that SetDiscard has requested, and returns its reason. It returns
// "" if none is pending.
func (f *Files) Discard() (reason string, err error) {
	asked, err := f.Stable.Get([]byte(keyDiscard))
	if err = unlessNotFound(err); err != nil || len(asked) == 0 {
		return "", err
	}
	if err := f.Stable.Set([]byte(keyRecovering), asked); err != nil {
		return "", err
	}
	if log, ok := f.Log.(clearer); ok {
		err = log.Clear()
	} else {
		err = f.emptyLog()
	}
	if err != nil {
		return "", fmt.Errorf("discard the log: %w", err)
	}
	snapshots, ok := f.Snapshots.(clearer)
	if !ok {
		return "", errors.New("these snapshots can't be deleted")
	}
	if err := snapshots.Clear(); err != nil {
		return "", fmt.Errorf("discard the snapshots: %w", err)
	}
	return string(asked), f.Stable.Set([]byte(keyDiscard), nil)
}

func (f *Files) emptyLog() error {
	first, err := f.Log.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	last, err := f.Log.LastIndex()
	if err != nil {
		return err
	}
	return f.Log.DeleteRange(first, last)
}
