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
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A node in plain mode that is to be another server's replica gives up its data and joins that server's cluster, while it
// runs and without a connection to a client closing. It does so under a new ID: the votes and the promises of the old one
// are those of its old data, and it may come back to a cluster that it has belonged to.
//
// Nothing of its own changes before the other cluster has entered it into its map. Then the next identity is written to a
// file of its own, which is the point of no return: a crash from here on is made up for at the next start. Everything that
// was there moves to a directory beside, and is deleted when the node has the cluster's data. To delete it at once was turned
// down: the only other copy might be lost before it is here.

// Invitation is what a server answers to a node that introduces itself.
type Invitation struct {
	PeerAddr string // where it listens for other nodes
	Cluster  string
	Witness  bool // what the node is to be
}

// ErrMember says that a node belongs to the cluster already that it was invited to.
var ErrMember = errors.New("both nodes already belong to the same server")

// ErrOthersThere says that a node doesn't leave its cluster because others of it live.
var ErrOthersThere = errors.New("this server has several nodes")

// Accept has this node give up its data and belong to the cluster that it was invited to.
// After an error it is as it was.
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
	return j.begin(j.n.NewIdentity("plain", self.ID, to.Cluster))
}

// joinAnew has this node give up its data and belong to a cluster under another ID. addrs are where its nodes may be.
func (j *Join) joinAnew(ctx context.Context, cluster string, addrs []string, replica bool) error {
	defer j.n.LockMembership()()
	err := errors.New("no address of the other nodes is known")
	for _, addr := range addrs {
		self := j.n.SelfFor(addr)
		self.ID, self.Replica = datadir.NewID(), replica
		if err = j.enroll(ctx, Invitation{PeerAddr: addr, Cluster: cluster}, self, nil); err == nil {
			return j.begin(j.n.NewIdentity("plain", self.ID, cluster))
		}
	}
	return err
}

// enroll has the cluster enter this node, by the name that it is going to have, with slots that it brings.
func (j *Join) enroll(ctx context.Context, to Invitation, self slots.Node, brings []slots.Range) error {
	if err := j.n.CheckMayDiscard(); err != nil {
		return err
	}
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
	return nil
}

// begin begins a new life by another identity. An error says that nothing has changed; what can't be undone ends the process,
// and the next start goes on.
func (j *Join) begin(next *datadir.Identity) error {
	if err := j.n.CheckMayDiscard(); err != nil {
		return err
	}
	unpause := j.replicas.PauseOpening() // a replica that is being opened reads the ID more than once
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

// replace stops what the node has, puts it aside, and starts anew.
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

// AwaitSync waits until a replica that was opened has all that its leader has, in plain mode, where it may stay a learner.
// What the node had before it joined the others is of no more use then.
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
	j.n.Log.Info("MASTER <-> REPLICA sync: Finished with success") // as in Redis's log, where scripts look for it
}

// FinishJoining puts aside what a node had, if it was about to join others, and gives it its next identity. It can be
// repeated. What was put aside before is from when the node last had data, and stays: then what is here goes.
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
	identity := "" // goes last: by it a repetition sees how far this has got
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
