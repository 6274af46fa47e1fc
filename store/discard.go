package store

import (
	"errors"
	"fmt"
)

// A replica whose state isn't that of the others gives up all that the state was made of, log and snapshots, and gets it from
// them. It keeps term and vote, and recovers: see recovering.go. What it is about to do is written down first, and done when its files are
// opened, so that a crash in between leaves nothing half.

// keyDiscard is where the stable store has the reason for that; empty or absent: there is none.
const keyDiscard = "quorate-discard"

// SetDiscard has the replica give up its log and snapshots when its files are opened for the next time.
func (r *Replica) SetDiscard(reason string) error {
	return r.files.Stable.Set([]byte(keyDiscard), []byte(reason))
}

// clearer is a log or a store of snapshots that can forget everything.
type clearer interface{ Clear() error }

// Discard does what SetDiscard has asked for. It returns the reason, "" if there was none.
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
