package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A node in plain mode (not cluster mode) that becomes another server's replica discards its data
// and joins that server's nodes, its "cluster", without restarting or closing client connections.
// It takes a new ID, because the old ID's votes and acknowledgments belong to the old data, and the
// node may be returning to a former cluster.
//
// Nothing changes locally until the other cluster has added the node to its map. The node then
// writes its next identity to a separate file. This is the commit point: after a crash, the next
// start completes the join. The old files move to a separate directory and are deleted only when
// the node has the cluster's data, because the only other copy could be lost before the sync
// completes.

// Invitation is a server's response to a node that introduces itself.
type Invitation struct {
	PeerAddr string // The server's peer address.
	Cluster  string
	Witness  bool // Whether the node joins as a witness, which votes but serves no data.
}

// ErrMember means that the node already belongs to the inviting cluster.
var ErrMember = errors.New("both nodes already belong to the same server")

// ErrOthersThere means that the node cannot leave its cluster because other members are running.
var ErrOthersThere = errors.New("this server has several nodes")

// Accept discards this node's data and joins the inviting cluster. An error leaves the node
// unchanged.
func (j *Join) Accept(ctx context.Context, to Invitation) error {
	defer j.n.LockMembership()()
	m := j.n.Map()
	switch {
	case j.n.ClusterMode():
		return errors.New("this server runs in cluster mode")
	case j.n.Clustered() && m.Cluster == to.Cluster:
		return ErrMember
	case j.n.Disk == nil:
		return errors.New("this node's files cannot be replaced")
	case j.n.IsSuperseded(): // Another cluster serves in its place, so the check returns an error.
		return j.n.CheckMayDiscard()
	case slices.ContainsFunc(m.NodeIDs(), func(id string) bool { return id != j.n.ID() && j.n.Mux.Up(id) }):
		return ErrOthersThere
	}
	if !j.n.Clustered() {
		if err := j.n.CompletePeerOptions(); err != nil {
			return err
		}
	}
	self := j.n.SelfFor(to.PeerAddr)
	self.ID, self.Replica, self.Witness, self.Serves = datadir.NewID(), !to.Witness, to.Witness, false
	if err := j.enroll(ctx, to, self, nil); err != nil {
		return err
	}
	return j.begin(j.identityIn("plain", self.ID, to.Cluster))
}

// joinAnew discards this node's data and joins a cluster under a new ID. addrs are candidate
// addresses of its members. A node needs this to return after it was removed, or after its replica
// has taken over as the primary.
func (j *Join) joinAnew(ctx context.Context, cluster string, addrs []string, replica bool) error {
	defer j.n.LockMembership()()
	return j.joinAnewLocked(ctx, cluster, addrs, replica)
}

// joinAnewLocked is like joinAnew, but the caller must hold the membership lock.
func (j *Join) joinAnewLocked(ctx context.Context, cluster string, addrs []string, replica bool) error {
	err := errors.New("no address of the other nodes is known")
	for _, addr := range addrs {
		self := j.n.SelfFor(addr)
		self.ID, self.Replica = datadir.NewID(), replica
		if err = j.enroll(ctx, Invitation{PeerAddr: addr, Cluster: cluster}, self, nil); err == nil {
			return j.begin(j.identityIn("plain", self.ID, cluster))
		}
	}
	return err
}

// enroll asks a cluster to add this node to its slot map. self describes the node as it will be
// after the join, and brings lists the slots to assign to it.
func (j *Join) enroll(ctx context.Context, to Invitation, self slots.Node, brings []slots.Range) error {
	if err := j.n.CheckMayDiscard(); err != nil {
		return err
	}
	j.level.Store(0)
	mux, err := j.security.visitor(self, to.PeerAddr)
	if err != nil {
		return err
	}
	defer mux.Close()
	var h core.Hello
	if err := core.CallJSON(ctx, mux, "", to.PeerAddr, core.SvcHello, struct{}{}, &h); err != nil {
		return fmt.Errorf("the peer port of %s: %w", to.PeerAddr, err)
	}
	if h.Cluster != to.Cluster {
		return fmt.Errorf("%w at %s", errOther, to.PeerAddr)
	}
	var reply joinReply
	if err := core.CallJSON(ctx, mux, h.Node, to.PeerAddr, core.SvcJoin, joinRequest{self, j.n.HighestLevel(), brings}, &reply); err != nil {
		return fmt.Errorf("%w %s: %w", errNotJoined, to.PeerAddr, err)
	}
	if reply.Cluster != to.Cluster {
		return fmt.Errorf("%s has added this node to another cluster", to.PeerAddr)
	}
	j.level.Store(int64(reply.Level))
	return nil
}

// identityIn returns the node's identity in the cluster that has enrolled it. Its feature level
// must not exceed the cluster's, or it would write entries that other members cannot apply. The
// slot map raises it.
func (j *Join) identityIn(mode, id, cluster string) *datadir.Identity {
	next := j.n.NewIdentity(mode, id, cluster)
	next.Version = min(next.Version, rules.OrFirst(rules.Level(j.level.Load())))
	next.Needs = next.Version.Release()
	return next
}

// begin switches the node to a new identity. An error means that nothing has changed. A failure
// after the commit point exits the process, and the next start resumes.
func (j *Join) begin(next *datadir.Identity) error {
	if err := j.n.CheckMayDiscard(); err != nil {
		return err
	}
	// A replica that is being opened reads the ID more than once. After the commit point, the
	// restart in replace ends this pause.
	unpause := j.replicas.PauseOpening()
	before := j.n.ID()
	was := j.n.Clustered()
	j.n.SetID(next.Node)
	old := j.n.SetSelf(j.n.SelfAt(j.n.Options.Self))
	back := func(err error) error {
		j.n.SetID(before)
		j.n.SetSelf(old)
		unpause()
		return err
	}
	if !was {
		if err := j.host.OpenMux(); err != nil {
			return back(err)
		}
	}
	next.Path = filepath.Join(j.n.Options.Dir, datadir.NextIdentity)
	if err := next.Save(); err != nil {
		if !was {
			err = errors.Join(err, j.n.Mux.Close())
		}
		return back(fmt.Errorf("write the node's next identity: %w", err))
	}
	if err := j.replace(next, was); err != nil && !j.n.Stopping() {
		j.n.Options.Fatal(fmt.Errorf("join other nodes: %w", err))
		return err
	}
	j.n.Log.Info("joining another server: this node's own data is kept until the sync completes", "cluster", next.Cluster, "node", next.Node, "kept-in", filepath.Join(j.n.Options.Dir, datadir.ReplacedDir))
	return nil
}

// replace closes the replicas, moves their files aside, and restarts under the new identity.
// several tells whether the node was already clustered, so that its peer port is in use.
func (j *Join) replace(next *datadir.Identity, several bool) error {
	done, err := j.host.Halt()
	if err != nil {
		return err
	}
	defer done()
	if w := j.replicas.TakeSharedLog(); w != nil {
		if err := w.Close(); err != nil {
			j.n.Log.Warn("cannot close the discarded log", "error", err)
		}
	}
	if err := FinishJoining(j.n.Options.Dir); err != nil {
		return err
	}
	next.Path = datadir.IdentityPath(j.n.Options.Dir)
	j.n.TakeIdentity(next)
	if err := j.replicas.OpenLog(); err != nil {
		return err
	}
	return j.host.Restart(several)
}

// AwaitSync waits until a newly opened replica has caught up in plain mode, where it may remain a
// learner. It then deletes the data that the node had before it joined.
func (j *Join) AwaitSync(g *store.Group) {
	for j.forwarder.Await() != nil {
		select {
		case <-j.n.Stop:
			return
		case <-g.Closed():
			return
		case <-time.After(core.ReconcileInterval):
		}
	}
	g.Startup.Whole()
	aside := filepath.Join(j.n.Options.Dir, datadir.ReplacedDir)
	if _, err := os.Stat(aside); err != nil {
		return
	}
	if err := descriptors.RemoveAll(aside); err != nil {
		j.n.Log.Warn("cannot delete the data that this node had before it joined", "error", err)
		return
	}
	// Scripts look for this line from Redis's log.
	j.n.Log.Info("MASTER <-> REPLICA sync: Finished with success")
}

// FinishJoining completes a pending join: it moves the old files aside and installs the next
// identity. It is idempotent. If an earlier join left files aside, they are the node's last
// complete data, so they are kept and the current files are deleted.
func FinishJoining(dir string) error {
	next := filepath.Join(dir, datadir.NextIdentity)
	if _, err := os.Stat(next); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	names, err := descriptors.ReadDir(dir)
	if err != nil {
		return err
	}
	aside := filepath.Join(dir, datadir.ReplacedDir)
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	put := func(name string) error { return os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)) }
	if _, err := os.Stat(datadir.IdentityPath(aside)); err == nil {
		put = func(name string) error { return descriptors.RemoveAll(filepath.Join(dir, name)) }
	}
	identity := "" // The identity moves last, which tells a retry how far this got.
	for _, e := range names {
		switch name := e.Name(); {
		case name == filepath.Base(datadir.IdentityPath(dir)):
			identity = name
		case name == filepath.Base(datadir.SharedLogDir(dir)), name == datadir.AddressesFile, name == datadir.DisplacedFile, strings.HasPrefix(name, datadir.GroupPrefix):
			if err := put(name); err != nil {
				return fmt.Errorf("move the node's previous data aside: %w", err)
			}
		}
	}
	if identity != "" {
		if err := errors.Join(datadir.SyncDir(aside), put(identity)); err != nil {
			return fmt.Errorf("move the node's previous data aside: %w", err)
		}
	}
	if err := errors.Join(datadir.SyncDir(aside), datadir.SyncDir(dir), os.Rename(next, datadir.IdentityPath(dir))); err != nil {
		return err
	}
	return datadir.SyncDir(dir)
}
