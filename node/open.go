package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/node/datadir"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Where the replicas of groups are, and how those of the data are opened.

// openGroup opens this node's replica of a data group and, if members are
// given, founds the group with them; on a replica that has state that does nothing.
// It takes as long as the loading of a snapshot; the caller has marked the group as busy. life is the one that a new replica has;
// one that is there has its own.
func (n *Node) openGroup(group uint32, life int, members []raft.Server) error {
	if id := n.core.identity(); !n.core.isFirst(group) && !id.Groups[group] && !n.Startup.has(startUp) {
		n.Startup.leaveOut(group)
	}
	o := n.groupOptions(group)
	o.Loading = &store.Loading{Stop: n.core.stop}
	skip, err := n.Repair.loadPoison(group)
	if err != nil {
		return err
	}
	if o.Machine.Skip = skip; n.core.isFirst(group) {
		n.Placement.leaveWitnessing(&o)
	}
	files, life, err := n.replicas.files(group, life)
	for errors.Is(err, unix.ENOSPC) && !n.core.stopping() {
		n.replicas.awaitRoom(fmt.Sprintf("the replica of shard %d cannot start: the disk is full", group), err)
		files, life, err = n.replicas.files(group, life)
	}
	if err != nil {
		return err
	}
	if life > 1 {
		members = nil // the group was founded before
	}
	var t groupLink
	if n.core.clustered() {
		t = newLink(n.core.mux, group, life)
	} else {
		t = n.Bootstrap.newStandaloneLink()
	}
	o.Replica.NodeID, o.Replica.Files, o.Replica.Transport = slots.ServerID(n.ID(), life), files, t
	n.Startup.begin(group)
	n.Startup.put(group, o.Loading)
	loading := true // until awaitReplay sees to it
	defer func() {
		if loading {
			n.Startup.end(group)
		}
	}()
	if o.Begun, err = n.Files.seed(files, members, &o); err != nil {
		return errors.Join(err, t.Close(), files.Close())
	}
	g, err := store.OpenGroup(o)
	if err != nil {
		return errors.Join(err, t.Close(), files.Close())
	}
	n.replicas.add(g) // Close, which waits for this, will close it
	if n.core.opt.Tracker != nil {
		n.core.opt.Tracker.Replaced() // nobody announced changes before
	}
	if members != nil {
		if err := g.Bootstrap(members); err != nil {
			return err
		}
		if err := n.replicas.syncLog(); err != nil {
			return err
		}
	}
	if !n.core.clustered() && !slices.ContainsFunc(g.Members(), func(s raft.Server) bool { return string(s.ID) == n.ID() }) {
		return fmt.Errorf("node %s (this node, according to %s) is not a voter in its own Raft group: "+
			"either that file is damaged, or the log and snapshot are missing from %s. "+
			"Restore the files, or wipe the whole data directory to start as a new node", n.ID(), datadir.IdentityPath(n.core.opt.Dir), n.core.opt.Dir)
	}
	standIfSole(t, g.Members(), g.Self())
	if n.core.clustered() {
		// Owned by Node. Stops when the log was applied, or n.stop closes.
		loading = !n.core.spawn(func() { n.Startup.awaitReplay(group, g) })
		if n.core.isFirst(group) && n.core.oneServer() {
			n.core.spawn(func() { n.Join.awaitWhole(g) }) // likewise, when the replica has all, or with it
		}
	}
	return nil
}

// groupOptions returns the options that all data groups share, without files and transport.
func (n *Node) groupOptions(group uint32) store.GroupOptions {
	opened := time.Now()
	o := store.GroupOptions{
		Replica: store.ReplicaOptions{Group: group, NodeID: n.ID(), Disk: n.core.disk,
			Logger: n.core.log.Named("group-" + strconv.FormatUint(uint64(group), 10)), Timeout: n.core.opt.Timeout, Silence: n.core.silence, Witness: n.Placement.isWitness, OnLeaderKnown: n.Pace.Stir,
			Successor: func(id raft.ServerID) bool {
				return n.Leadership.isSuccessor(group, string(id)) && !n.Health.full(slots.NodeOf(string(id)))
			}, Lease: n.Reads.lease, Clock: n.core.opt.Clock},
		Machine: fsm.Options{Databases: n.core.opt.Databases, Cluster: n.core.clusterMode(), Shard: !n.core.clusterMode() && group != plainGroup, Redirect: n.Router.appendRedirect,
			Clock:     func() int64 { return int64(time.Since(opened)) },
			ScriptLog: n.core.logScript,
			Events:    n.Router.groupEvents(group), Listening: n.Router.groupListening(group), Tracker: n.Forwarder.Of(group).Tracker()},
		OnLeader: func(ctx context.Context, g *store.Group) error {
			if err := n.Replacement.mayLead(ctx); err != nil {
				return err
			}
			if err := n.Placement.mayServe(ctx, g); err != nil {
				return err
			}
			n.Settings.NewestSettings(ctx)
			if err := n.bringUpToDate(g, group); err != nil {
				return err
			}
			if !n.core.isFirst(group) {
				n.core.spawn(func() { n.Leadership.announce(ctx, g) }) // stops with the leadership
			}
			if n.core.clusterMode() {
				n.core.spawn(func() { n.Reads.notifyCommitted(ctx, g) }) // stops with the leadership
			}
			if n.core.clustered() && n.core.opt.CompareEvery != nil {
				n.core.spawn(func() { n.Repair.compareLoop(ctx, g) }) // stops with the leadership
			}
			n.Lending.Recover(group)
			n.core.poke() // to have the new leader entered into the map
			if !n.core.clusterMode() && n.core.opt.Tracker != nil {
				n.Forwarder.Of(group).Lead()
				n.core.opt.Tracker.Replaced() // what clients have read elsewhere, they got no messages about
				n.delivery.Lead(group)
			}
			return nil
		},
		OnFollower: n.onFollower,
		OnDebt:     func() { n.Lending.Recover(group) },
		OnGrowth:   func() { n.Memory.grown(group) },
		Level:      n.Level,
		OnPanic:    func(g *store.Group, e *fsm.PanicError) { n.Repair.heal(group, g, e) },
	}
	if n.core.clustered() {
		o.OnDiverged = n.Repair.diverged
	}
	if n.core.opt.Group != nil {
		n.core.opt.Group(&o)
	}
	n.deliverMessages(group, &o)
	o.Machine.Share = n.Memory.shareMemory(group)
	return o
}

// onFollower: what clients of this node have read from the group, they won't be
// notified of any longer.
func (n *Node) onFollower(g *store.Group) {
	n.Reads.losePart(g.ID())
	n.Forwarder.Of(g.ID()).Follow()
	n.delivery.Follow(g.ID())
	if n.core.opt.Tracker != nil {
		n.core.opt.Tracker.Replaced()
	}
	n.Router.moved()
	n.core.poke()
}
