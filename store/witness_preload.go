package store

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
)

// A witness gets the data into memory mostly because one of two other nodes is lost. Then no write is acknowledged without it, and a replica that is being
// opened doesn't vote before it has read its snapshot. So the witness makes the state from its files while it runs, and the group begins with that.

// preloaded is the state of a witness's files.
type preloaded struct {
	machine  *fsm.Machine
	snapshot string // that it has begun with; "": none
}

// Preload makes the state of what is committed, for a group that is opened with these options when the witness is closed. The witness fetches no
// snapshots any more. After an error the group loads its files as ever.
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
	// Until little has come meanwhile. The library applies that, and goes through the others without effect.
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
	return m.Apply(index, l.Data, nil)
}

// adopt has a group that is being opened begin with a state that was preloaded, unless a leader has sent another snapshot since.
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
		g.begun = p.machine
	}
	return nil
}
