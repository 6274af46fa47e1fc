package store

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
)

// This file shortens the outage when a witness, a voter that stores the log and a snapshot but has
// no data in memory, is turned into a full replica. A witness usually becomes a full replica
// because one of the two other nodes is lost. No write can then be acknowledged without it, but a
// replica that is being opened does not vote until it has read its snapshot. The witness therefore
// loads the state while it is still running, and the group starts with that state.

// preloaded is a state that was loaded from a witness's files.
type preloaded struct {
	machine  *fsm.Machine
	snapshot string // ID of the snapshot on which it is based, or ""
}

// Preload loads the committed state into o, for a group that will be opened after the witness is
// closed. The witness stops fetching snapshots. After an error, the group loads its files as usual.
func (w *Witness) Preload(o *GroupOptions) error {
	w.stopFetching()
	<-w.fetched
	o.completeMachine()
	have, err := w.newest()
	if err != nil {
		return err
	}
	m, err := w.restore(have, o)
	if err != nil {
		return err
	}
	// Repeat until few entries arrive meanwhile. The group applies those, and skips the earlier
	// ones.
	for next, through := have.Index+1, false; !through; {
		last := w.raft.AppliedIndex()
		through = last < next+caughtUpEntries
		for ; next <= last; next++ {
			if err := w.applyTo(m, next, o.Loading); err != nil {
				m.Drop()
				return fmt.Errorf("entry %d: %w", next, err)
			}
		}
	}
	o.preloaded = &preloaded{m, have.ID}
	return nil
}

func (w *Witness) restore(snapshot raft.SnapshotMeta, o *GroupOptions) (*fsm.Machine, error) {
	if snapshot.ID == "" {
		return fsm.New(o.Machine), nil
	}
	_, r, err := w.files.Snapshots.Open(snapshot.ID)
	if err != nil {
		return nil, err
	}
	m, err := fsm.Restore(o.Loading.file(FromSnapshot, r, snapshot.Size), o.Machine)
	return m, errors.Join(err, r.Close())
}

func (w *Witness) applyTo(m *fsm.Machine, index uint64, loading *Loading) error {
	select {
	case <-loading.Stop:
		return errStopped
	default:
	}
	var l raft.Log
	if err := w.logs.GetLog(index, &l); err != nil || l.Type != raft.LogCommand || index <= m.Index() {
		return err
	}
	return m.Apply(index, fsm.Effective(l.Data, l.Term), nil)
}

// adopt installs a preloaded state in a group that is being opened, unless the primary has sent a
// newer snapshot since.
func (g *Group) adopt(p *preloaded) error {
	all, err := g.opt.Replica.Files.Snapshots.List()
	if err != nil {
		return err
	}
	if len(all) > 0 && all[0].ID != p.snapshot {
		p.machine.Drop()
		return nil
	}
	if g.install(p.machine); len(all) > 0 {
		g.begun = p.machine // Group.restore then skips the snapshot.
	}
	return nil
}
