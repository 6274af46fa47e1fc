package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// A replica whose primary is gone for good goes on alone with what it has, if a person says so (REPLICAOF NO ONE FORCE). What the
// primary had acknowledged and not sent is lost then, as with Redis. The node founds a cluster of its own, in which the old
// one has no vote, and to which it isn't connected: if the primary comes back there are two servers, and the one that gets
// REPLICAOF gives up its data.
//
// The identity says first that this is so. The rest can be repeated, and is, if a crash comes between.

// ErrPrimaryThere says that a node doesn't go on alone because leadership can move to it.
var ErrPrimaryThere = errors.New("the primary is reachable: use REPLICAOF NO ONE to promote this server without losing acknowledged writes")

// GoAlone has this node go on alone with what it has.
func (r *Replication) GoAlone(ctx context.Context) error { return r.goAlone(ctx, false) }

// goAlone is GoAlone, or with entrusted has the node do so only if its primary was stopped and has left everything to it.
func (r *Replication) goAlone(ctx context.Context, entrusted bool) error {
	defer r.n.LockMembership()()
	if entrusted && !r.mayTakeOver() {
		return ErrNoPrimary
	}
	f := r.forwarder.Group()
	if f == nil || f.Here() != nil {
		return nil // it leads
	}
	g := r.n.Groups()[core.PlainGroup]
	switch to := f.Leader(); {
	case to != nil && r.n.Mux.Up(to.ID):
		return ErrPrimaryThere
	case r.waitsForSuccessor(): // it has led
	case g == nil || !g.Startup.Complete():
		return fmt.Errorf("this server has never completed a sync with the primary. Its previous data is kept in %s until it does", datadir.ReplacedDir)
	}
	if r.hasShards() {
		if entrusted {
			return ErrNoPrimary
		}
		return errors.New("this server has several shards, and REPLICAOF would continue with only " +
			"the first. Start the missing nodes; if they are permanently lost, run " +
			`"quorate recover" to create a new server from this node's data`)
	}
	self := r.n.Self()
	self.Replica, self.Witness, self.Serves = false, false, false
	m, err := slots.Found(datadir.NewID(), []*slots.Node{&self}, 1)
	if err != nil {
		return err
	}
	m.Level = r.n.Level()
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		next.Cluster, next.Founding, next.Alone = m.Cluster, m.Image(), true
		next.Successor, next.Entrusted = nil, nil
		return true
	}); err != nil {
		return err
	}
	if err := r.leaveOthers(); err != nil && !r.n.Stopping() {
		r.n.Options.Fatal(fmt.Errorf("continue as a single server: %w", err)) // the next start goes on
		return err
	}
	r.n.Log.Warn("continuing as a single server, with the data replicated from the primary so far", "cluster", m.Cluster)
	if !core.Poll(ctx, func() bool { return f.Here() != nil || r.n.Stopping() }) {
		return errors.New("this is taking longer than expected: the server is still switching to run alone")
	}
	return nil
}

// hasShards reports whether the keys are divided among several groups, as far as this node knows.
func (r *Replication) hasShards() bool {
	for id := range r.n.Identity().Groups {
		if id != core.ControlGroup && id != core.PlainGroup {
			return true
		}
	}
	return r.n.Map().Sharded()
}

func (r *Replication) leaveOthers() error {
	done, err := r.host.Halt()
	if err != nil {
		return err
	}
	defer done()
	if err := r.FinishAlone(); err != nil {
		return err
	}
	return r.host.Restart(true)
}

// FinishAlone makes this node the only one of its group, if it was asked to go on alone. Nothing is open.
func (r *Replication) FinishAlone() error {
	id := r.n.Identity()
	if !id.Alone {
		return nil
	}
	if err := r.replicas.DeleteFiles(core.ControlGroup); err != nil {
		return err
	}
	files, err := r.n.Options.Files(core.PlainGroup, r.replicas.DirOf(core.PlainGroup))
	if err != nil {
		return err
	}
	if err := errors.Join(files.MakeSole(r.n.ID(), id.Founding.Founded[r.n.ID()]), files.Close()); err != nil {
		return err
	}
	if err := r.replicas.SyncLog(); err != nil {
		return err
	}
	return r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		delete(next.Groups, core.ControlGroup)
		next.Alone = false
		return true
	})
}
