package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// REPLICAOF NO ONE FORCE promotes a replica whose primary is permanently lost. As in Redis, writes
// that the primary acknowledged but did not replicate are lost. The node creates a new cluster that
// has no connection to the old primary. If that primary returns, there are two independent servers,
// and the one that receives REPLICAOF discards its data.
//
// The decision is first stored in the node's identity file. The remaining steps are idempotent and
// are repeated after a crash.

// ErrPrimaryThere rejects a forced promotion because a normal leadership transfer is possible.
var ErrPrimaryThere = errors.New("the primary is reachable: use REPLICAOF NO ONE to promote this server without losing acknowledged writes")

// GoAlone makes this node continue as an independent server with the data that it has.
func (r *Replication) GoAlone(ctx context.Context) error { return r.goAlone(ctx, false) }

// goAlone implements GoAlone. If entrusted is set, it proceeds only if the primary permitted a
// takeover when it shut down (pair_handover.go).
func (r *Replication) goAlone(ctx context.Context, entrusted bool) error {
	defer r.n.LockMembership()()
	if entrusted && !r.mayTakeOver() {
		return ErrNoPrimary
	}
	f := r.forwarder.Group()
	if f == nil || f.Here() != nil {
		return nil // This node already leads.
	}
	g := r.n.Groups()[core.PlainGroup]
	switch to := f.Leader(); {
	case to != nil && r.n.Mux.Up(to.ID):
		return ErrPrimaryThere
	case r.waitsForSuccessor():
		// This node was the primary, and has permitted its replica to take over. It needs no sync.
	case g == nil || !g.Startup.Complete():
		return r.notSynced()
	}
	if r.hasShards() {
		if entrusted {
			return ErrNoPrimary
		}
		return errors.New("this server has several shards, and REPLICAOF would continue with only " +
			"the first. Start the missing nodes; if they are permanently lost, run " +
			`"quorate recover" to create a new server from this node's data`)
	}
	if g != nil { // leaveOthers discards the state in memory.
		if err := g.RepairFiles(ctx); err != nil {
			return err
		}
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
		// The next start resumes.
		r.n.Options.Fatal(fmt.Errorf("continue as a single server: %w", err))
		return err
	}
	r.n.Log.Warn("continuing as a single server, with the data replicated from the primary so far", "cluster", m.Cluster)
	if !core.Poll(ctx, func() bool { return f.Here() != nil || r.n.Stopping() }) {
		return errors.New("this is taking longer than expected: the server is still switching to run alone")
	}
	return nil
}

// notSynced explains why a replica that has not caught up since it started cannot be promoted.
// After a restart it has not applied its logs, because only a primary can say which entries are
// committed.
func (r *Replication) notSynced() error {
	if _, err := os.Stat(filepath.Join(r.n.Options.Dir, datadir.ReplacedDir)); err == nil {
		return fmt.Errorf("this server has never completed a sync with the primary. Its previous data is kept in %s until it does", datadir.ReplacedDir)
	}
	return errors.New("this server has not completed a sync with the primary since it started. If the primary is " +
		`permanently lost, stop this server and run "quorate recover" to continue with the data that it has`)
}

// hasShards reports whether the server has several shards, as far as this node knows.
func (r *Replication) hasShards() bool {
	for id := range r.n.Identity().Groups {
		if id != core.ControlGroup && id != core.PlainGroup {
			return true
		}
	}
	return r.n.Map().Sharded()
}

// leaveOthers closes the replicas, which FinishAlone requires, and restarts the node in its new
// cluster.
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

// FinishAlone completes a pending forced promotion by making this node the only member of its
// shard. No replica may be open.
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
	// NoteLoss makes the shard tell the readers of its change streams that writes may be missing.
	if err := errors.Join(files.NoteLoss(), files.MakeSole(r.n.ID(), id.Founding.Founded[r.n.ID()]), files.Close()); err != nil {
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
