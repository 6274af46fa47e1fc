package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/storage"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file opens the replicas of shards and connects their callbacks to the node's parts.

// openGroup opens the local replica of a shard, which takes as long as loading its snapshot. The
// caller must have marked the group as busy. If the replica is new, life is its incarnation, and
// members, if given, bootstrap the group. An existing replica ignores both.
func (n *Node) openGroup(group uint32, life int, members []raft.Server) error {
	err := n.openGroupOnce(group, life, members)
	if errors.Is(err, errDiscarded) {
		return n.openGroupOnce(group, life, nil)
	}
	return err
}

// errDiscarded means that a replica's files were damaged, and that it starts without them next time.
var errDiscarded = errors.New("the damaged files will be discarded")

// openGroupOnce is one attempt of openGroup. It returns errDiscarded if another one may succeed.
func (n *Node) openGroupOnce(group uint32, life int, members []raft.Server) error {
	// A new replica that a running node receives does not count as the node loading its data.
	if id := n.core.Identity(); !n.core.IsFirstShard(group) && !id.Groups[group] && !n.Startup.IsLoading(core.StartupLoad) {
		n.Startup.IgnoreLoad(group)
	}
	o := n.groupOptions(group)
	o.Loading = &store.Loading{Stop: n.core.Stop}
	skip, err := n.Repair.LoadPoison(group)
	if err != nil {
		return err
	}
	if o.Machine.Skip = skip; n.core.IsFirstShard(group) {
		n.Placement.LeaveWitnessing(&o)
	}
	files, life, err := n.replicas.OpenFiles(group, life)
	for errors.Is(err, unix.ENOSPC) && !n.core.Stopping() {
		n.replicas.AwaitSpace(fmt.Sprintf("the replica of shard %d cannot start: the disk is full", group), err)
		files, life, err = n.replicas.OpenFiles(group, life)
	}
	if err != nil {
		return err
	}
	if o.Watch, err = n.Halts.Await(group, files); err == nil {
		o.Machine.Skip, err = n.Repair.LoadPoison(group) // An operator may have added to it meanwhile.
	}
	if errors.Is(err, storage.ErrPaused) {
		return files.Close() // If the node keeps the replica, it opens it again.
	} else if err != nil {
		return errors.Join(err, files.Close())
	}
	if life > 1 {
		members = nil // The group was already bootstrapped.
	}
	var t core.GroupLink
	if n.core.Clustered() {
		t = core.NewLink(n.core.Mux, group, life)
	} else {
		t = n.Bootstrap.NewStandaloneLink()
	}
	o.Replica.NodeID, o.Replica.Files, o.Replica.Transport = slots.ServerID(n.ID(), life), files, t
	n.Startup.BeginLoad(group)
	n.Startup.TrackLoad(group, o.Loading)
	loading := true // Until AwaitReplay takes over.
	defer func() {
		if loading {
			n.Startup.EndLoad(group)
		}
	}()
	if o.Begun, err = n.Files.Seed(files, members, &o); err != nil {
		return errors.Join(err, t.Close(), files.Close())
	}
	g, err := store.OpenGroup(o)
	if err != nil {
		if n.core.Clustered() && n.Repair.DiscardIfDamaged(group, o.Replica.NodeID, files) {
			err = errDiscarded
		}
		return errors.Join(err, t.Close(), files.Close())
	}
	n.replicas.Add(g) // Close waits for this function and then closes the replica.
	if n.core.Options.Tracker != nil {
		n.core.Options.Tracker.Replaced() // Earlier changes sent no invalidations.
	}
	if members != nil {
		if err := g.Bootstrap(members); err != nil {
			return err
		}
		if err := n.replicas.SyncLog(); err != nil {
			return err
		}
	}
	if !n.core.Clustered() && !slices.ContainsFunc(g.Members(), func(s raft.Server) bool { return string(s.ID) == n.ID() }) {
		return fmt.Errorf("node %s (this node, according to %s) is not a voter in its own Raft group: "+
			"either that file is damaged, or the log and snapshot are missing from %s. "+
			"Restore the files, or wipe the whole data directory to start as a new node", n.ID(), datadir.IdentityPath(n.core.Options.Dir), n.core.Options.Dir)
	}
	core.CampaignIfSoleVoter(t, g.Replica)
	if g.LossNoted() {
		n.core.Spawn(func() { n.Captures.ReportLoss(g) }) // Exits at the latest when g is closed.
	}
	if n.core.Clustered() {
		// The goroutine exits when the log is replayed, the replica is closed or the node stops.
		loading = !n.core.Spawn(func() { n.Startup.AwaitReplay(group, g) })
		if n.core.IsFirstShard(group) && n.core.PlainCluster() {
			// Exits when the replica has caught up or is closed.
			n.core.Spawn(func() { n.Join.AwaitSync(g) })
		} else {
			n.core.Spawn(func() { n.Reads.AwaitSync(g) })
		}
	}
	return nil
}

// groupOptions returns the options that all data groups share, without files and transport.
func (n *Node) groupOptions(group uint32) store.GroupOptions {
	opened := time.Now()
	o := store.GroupOptions{
		Replica: n.core.ReplicaOptions(group),
		Machine: fsm.Options{Databases: n.core.Options.Databases, Cluster: n.core.ClusterMode(), Shard: !n.core.ClusterMode() && group != core.PlainGroup, Redirect: n.Router.AppendRedirect,
			Clock:     func() int64 { return int64(time.Since(opened)) },
			ScriptLog: n.core.LogScript,
			Events:    n.Router.GroupEvents(group), Listening: n.Router.GroupListening(group), Tracker: n.Forwarder.Of(group).Tracker()},
		OnLeader: func(ctx context.Context, g *store.Group) error {
			if err := n.Replacement.MayLead(ctx); err != nil {
				return err
			}
			if err := n.Placement.MayServe(ctx, g); err != nil {
				return err
			}
			n.Settings.NewestSettings(ctx)
			if err := n.bringUpToDate(g, group); err != nil {
				return err
			}
			if n.core.Clustered() {
				// Exits when leadership is lost.
				n.core.Spawn(func() { n.Leadership.Announce(ctx, g) })
			}
			if n.core.ClusterMode() {
				// Exits when leadership is lost.
				n.core.Spawn(func() { n.Reads.NotifyCommitted(ctx, g) })
			}
			if n.core.Options.CompareEvery != nil {
				// Exits when leadership is lost.
				n.core.WhenClustered(func() { n.core.Spawn(func() { n.Repair.CompareLoop(ctx, g) }) })
			}
			n.core.Spawn(func() { n.Captures.Lead(ctx, g) }) // Exits when leadership is lost.
			n.Lending.Recover(group)
			n.core.Wake() // Record the new leader in the slot map.
			if !n.core.ClusterMode() && n.core.Options.Tracker != nil {
				n.Forwarder.Of(group).Lead()
				// Clients get no invalidations for keys that they read from the previous leader.
				n.core.Options.Tracker.Replaced()
				n.delivery.Lead(group)
			}
			return nil
		},
		OnFollower:  n.onFollower,
		OnDebt:      func() { n.Lending.Recover(group) },
		OnWriteBack: func(node, id string, replies []byte) { n.Lending.Completed(group, node, id, replies) },
		OnGrowth:    func() { n.Memory.HandleGrowth(group) },
		Level:       n.Level,
		OnPanic:     func(g *store.Group, e *fsm.PanicError) { n.Repair.HandlePanic(group, g, e) },
	}
	o.Replica.Witness, o.Replica.Lease, o.Replica.Clock = n.Placement.IsWitness, n.Reads.LeaseDuration, n.core.Options.Clock
	o.Replica.Absent = func(id string) bool { return n.Forwarder.Leaves(id) || !n.core.Mux.Up(id) }
	if group == core.PlainGroup {
		o.Replica.PrepareTransfer = func(ctx context.Context) func(bool) { return n.Forwarder.PrepareTransfer(ctx) }
	}
	o.Replica.Successor = func(id raft.ServerID) bool {
		return n.Leadership.IsSuccessor(group, string(id)) && !n.Health.DiskFull(slots.NodeOf(string(id)))
	}
	// A standalone node needs these too, because its replica stays open when it becomes clustered.
	o.OnDiverged, o.SnapshotTurn, o.ReserveAt = n.Repair.HandleDivergence, n.Repair.SnapshotTurn, n.core.ReserveAt
	o.ShortOfMemory = n.core.ShortOfMemory
	if n.core.Options.Group != nil {
		n.core.Options.Group(&o)
	}
	n.deliverMessages(group, &o)
	o.Machine.Share, o.SharedMemory = n.Memory.ShareMemory(group), n.evictions.Admission(group)
	return o
}

// onFollower is called when the local replica loses its leadership. Clients no longer get
// invalidations for the keys that they have read from it.
func (n *Node) onFollower(g *store.Group) {
	n.Reads.NoteLeadershipLost(g.ID())
	n.Forwarder.Of(g.ID()).Follow()
	n.delivery.Follow(g.ID())
	if n.core.Options.Tracker != nil {
		n.core.Options.Tracker.Replaced()
	}
	n.Router.NotifyMoved()
	n.core.Wake()
}
