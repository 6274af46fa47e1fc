package core

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// This file keeps the node's replicas in line with the slot map. The map assigns the replicas of
// shards to nodes, and is itself stored by a Raft group, the control group. The node's identity
// file lists the replicas that it has (Groups) and those that it has deleted (GivenUp).
//
// A deleted replica must never return under its Raft ID, because it has forgotten its votes and its
// log. If the node gets the same shard again, that replica is a new incarnation ("life") with
// another ID.
//
// The node's own identity (its node ID and cluster) can change too, for example when it joins
// another server. All replicas are closed for that, and none opens meanwhile: see PauseOpening,
// Halt and Resume.

// Replicas opens, closes and deletes the local replicas. Core offers a read-only view of them.
type Replicas struct {
	n   *Core
	wal atomic.Pointer[wal.WAL] // See SharedLog.

	// Serializes changes of the fsync policy, and guards Options.Fsync once the log is open.
	fsync sync.Mutex

	// mu guards the fields in this block. It is held while a new replica's files are created, which
	// serializes that.
	mu     simulated.Mutex
	groups map[uint32]*store.Group // The open shards.
	busy   map[uint32]bool         // Groups whose replica is being opened or deleted.
	paused bool                    // No replica may open, because the identity is changing.

	// Fixed before the first replica is opened.
	//
	// Opens a shard that is marked as busy.
	open func(group uint32, life int, members []raft.Server) error
	// Called when this node becomes the control leader.
	leads func(ctx context.Context, control *store.Replica) error
}

// NewReplicas returns the Replicas of a node.
func NewReplicas(n *Core,
	open func(group uint32, life int, members []raft.Server) error) *Replicas {
	return &Replicas{n: n, open: open, leads: MapWriter{n}.foundMap,
		groups: map[uint32]*store.Group{}, busy: map[uint32]bool{}}
}

// ControlGroup is the number of the control group.
const ControlGroup = datadir.ControlGroup

// DirOf returns the directory of a group's replica.
func (r *Replicas) DirOf(group uint32) string { return datadir.GroupDir(r.n.Options.Dir, group) }

// OpenFiles opens a replica's files and returns its incarnation, which is life if the replica is
// new.
func (r *Replicas) OpenFiles(group uint32, life int) (*store.Files, int, error) {
	// Existing replicas open concurrently, because each needs several flushes.
	if id := r.n.Identity(); !id.Groups[group] || !r.IsBusy(group) {
		r.mu.Lock()
		defer r.mu.Unlock()
	}
	f, err := r.files(group, life)
	id := r.n.Identity()
	return f, id.Life(group), err
}

// files opens a group's files, after making sure that this node either never had the replica or still
// has it. The identity must not change meanwhile, so the caller holds mu or has marked the group as busy.
func (r *Replicas) files(group uint32, life int) (*store.Files, error) {
	id := r.n.Identity()
	if id.Groups[group] && r.n.Disk != nil {
		if err := r.lost(group); err != nil {
			return nil, err
		}
	}
	if id.GivenUp[group] {
		// An earlier deletion may have failed, and the new replica must not inherit any state.
		if err := r.DeleteFiles(group); err != nil {
			return nil, err
		}
	}
	f, err := r.n.Options.Files(group, r.DirOf(group))
	if err != nil {
		return nil, err
	}
	if err := f.UndoBootstrap(); err != nil {
		return nil, errors.Join(fmt.Errorf("look for an interrupted bootstrap: %w", err), f.Close())
	}
	if reason, err := f.Discard(); err != nil {
		return nil, errors.Join(err, f.Close())
	} else if reason != "" {
		r.n.Log.Info("a replica is starting without a log or snapshots", "group", group, "reason", reason)
	}
	// If this fails on a full disk, the caller retries.
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		if next.Groups[group] {
			return false
		}
		next.Groups[group] = true
		delete(next.GivenUp, group) // The new incarnation supersedes the removed one.
		next.SetLife(group, life)
		return true
	}); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// AwaitSpace logs that the disk is full and waits before the caller retries. Exiting instead would
// cause a restart loop in which the node leads nothing.
func (r *Replicas) AwaitSpace(what string, err error) {
	r.n.Log.Warn(what, "error", err)
	r.n.Sleep(context.Background(), diskFullRetryDelay)
}

// diskFullRetryDelay is the delay between attempts to create files on a full disk.
const diskFullRetryDelay = 5 * time.Second

// OpenControl starts the replica of the control group.
func (r *Replicas) OpenControl() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.openControlLocked()
}

func (r *Replicas) openControlLocked() error {
	files, err := r.files(ControlGroup, 1)
	if err != nil {
		return err
	}
	link := NewLink(r.n.Mux, ControlGroup, 1)
	o := r.n.ReplicaOptions(ControlGroup)
	o.FSM, o.Files, o.Transport, o.SnapshotEntries = r.n.slotMap, files, link, 1024
	o.OnLeader = func(ctx context.Context, _ uint64) error { return r.leads(ctx, r.openedControl()) }
	c, err := store.OpenReplica(o)
	if err != nil {
		return errors.Join(err, link.Close(), files.Close())
	}
	r.n.control.Store(c)
	if id := r.n.Identity(); id.Founding != nil {
		members := controlFounders(id.Founding.Founded)
		// A learner receives the initial configuration through the log.
		if slices.ContainsFunc(members, func(s raft.Server) bool { return string(s.ID) == r.n.ID() && s.Suffrage == raft.Voter }) {
			err = c.Bootstrap(members)
		}
	}
	CampaignIfSoleVoter(link, c)
	return err
}

// openedControl returns the control replica after OpenControl has finished. The replica may become
// leader before that.
func (r *Replicas) openedControl() *store.Replica {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.n.Control()
}

// controlFounders returns the first members of the control group: voters on a few nodes, learners
// on the rest.
func controlFounders(founded map[string]string) []raft.Server {
	var members []raft.Server
	for id, addr := range founded {
		members = append(members, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(addr)})
	}
	slices.SortFunc(members, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	for i := range members {
		if i >= maxControlVoters {
			members[i].Suffrage = raft.Nonvoter
		}
	}
	return members
}

// maxControlVoters is the maximum number of voters in the control group.
const maxControlVoters = 5

// ControlVoters returns the number of control group voters for a cluster size. An even number
// tolerates no more failures than one fewer, but needs a larger majority. A cluster that was
// created with four voters keeps them.
func ControlVoters(nodes int) int {
	if nodes > 2 && nodes < maxControlVoters {
		return 3
	}
	return min(nodes, maxControlVoters)
}

// Add publishes an opened shard replica. The node closes it at shutdown.
func (r *Replicas) Add(g *store.Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.groups[g.ID()] = g
	r.publishLocked()
}

// Hide takes a replica that the caller has claimed out of routing.
func (r *Replicas) Hide(g *store.Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.groups, g.ID())
	r.publishLocked()
}

// IsBusy reports whether a replica is being opened or deleted.
func (r *Replicas) IsBusy(group uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.busy[group]
}

// Paused reports whether no replica may open, because the node's identity is changing.
func (r *Replicas) Paused() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.paused
}

// publishLocked makes the set of groups visible to routing.
func (r *Replicas) publishLocked() { r.n.table.Store(newGroupTable(maps.Clone(r.groups))) }

// Usable returns the open shard replicas that are not being reopened or deleted.
func (r *Replicas) Usable() map[uint32]*store.Group {
	r.mu.Lock()
	defer r.mu.Unlock()
	open := maps.Clone(r.groups)
	maps.DeleteFunc(open, func(id uint32, _ *store.Group) bool { return r.busy[id] })
	return open
}

// ClaimReplica marks a replica as busy, so that the caller can close it and call OpenBusy. It
// returns false if the replica is no longer current or is already busy.
func (r *Replicas) ClaimReplica(g *store.Group) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paused || r.busy[g.ID()] || r.groups[g.ID()] != g {
		return false
	}
	r.busy[g.ID()] = true
	return true
}

// OpenBusy opens a replica that is marked as busy and clears the mark. It ignores errors during
// shutdown.
func (r *Replicas) OpenBusy(group uint32, life int, members []raft.Server) error {
	err := r.open(group, life, members)
	r.ReleaseReplica(group)
	if r.n.Stopping() {
		return nil
	}
	return err
}

// ReleaseReplica clears a replica's busy mark.
func (r *Replicas) ReleaseReplica(group uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.busy, group)
}

// Reopen closes a failed replica and opens it again from its files.
func (r *Replicas) Reopen(g *store.Group) error {
	// Closing completes the requests in flight. Continue even if it fails.
	if err := g.Close(); err != nil {
		r.n.Log.Warn("cannot close the failed replica", "group", g.ID(), "error", err)
	}
	done, ok := r.n.DelayClose()
	if !ok {
		return nil
	}
	defer done()
	if !r.ClaimReplica(g) {
		return nil
	}
	// The incarnation and the members matter only for a new replica.
	return r.OpenBusy(g.ID(), 1, nil)
}

// Reconcile starts the replicas that the map assigns to this node, and deletes those that it has
// unassigned.
//
// An unassigned replica keeps running until its shard no longer needs it, which free reports for
// each shard. Until then it is also opened again after a restart. A new replica is created only if
// begins lists its shard, which means that the newest map assigns it too.
func (r *Replicas) Reconcile(m *slots.Map, free, begins map[uint32]bool) {
	for id, g := range r.compare(m, free, begins) {
		r.n.Log.Info("removing a replica that is no longer assigned to this node", "group", id)
		if g != nil {
			if err := g.Close(); err != nil {
				r.n.Log.Warn("closing a replica", "group", id, "error", err)
			}
		}
		if err := r.Forget(id); err != nil {
			r.n.Log.Warn("deleting a replica", "group", id, "error", err)
		}
		r.ReleaseReplica(id)
	}
}

// compare starts the assigned replicas and returns the unassigned ones, which the caller must
// close, delete and release. A nil value stands for a replica that is not open.
func (r *Replicas) compare(m *slots.Map, free, begins map[uint32]bool) (gone map[uint32]*store.Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paused {
		return nil
	}
	gone = map[uint32]*store.Group{}
	id := r.n.Identity()
	for group, g := range r.groups {
		if r.busy[group] {
			continue // Retry in the next round.
		}
		if !r.ShouldHave(&id, m, group) && free[group] && r.unassignedBy(&id, m, group) {
			gone[group] = g
			delete(r.groups, group)
			r.busy[group] = true // Until it is deleted.
		}
	}
	// Replicas that were unassigned while the node was down are not open.
	for group := range id.Groups {
		if r.groups[group] == nil && !r.busy[group] && free[group] && r.unassignedBy(&id, m, group) {
			gone[group] = nil
			r.busy[group] = true
		}
	}
	for _, group := range m.GroupIDs() {
		mg := m.Groups[group]
		needed := r.ShouldHave(&id, m, group) || id.Groups[group] && !free[group] && mg.Had(r.n.ID(), id.Life(group))
		if r.groups[group] != nil || r.busy[group] || !needed {
			continue
		}
		if !id.Groups[group] && !begins[group] {
			continue // This may be an old map that is being replayed at startup.
		}
		// The goroutine exits when the replica is open or the node stops.
		if r.n.Spawn(func() { r.start(m, mg) }) {
			r.busy[group] = true
		}
	}
	r.publishLocked()
	return gone
}

// start opens an assigned replica. Different shards load concurrently.
func (r *Replicas) start(m *slots.Map, mg *slots.Group) {
	var members []raft.Server
	if slices.Contains(mg.Initial, r.n.ID()) {
		members = initialMembers(m, mg)
	}
	if err := r.OpenBusy(mg.ID, mg.Life(r.n.ID()), members); err != nil {
		r.n.Options.Fatal(fmt.Errorf("start group %d: %w", mg.ID, err))
		return
	}
	r.n.Wake()
}

// initialMembers returns a shard's first Raft configuration, which must be the same on all nodes. Two nodes
// may have had one address at different times, and Raft refuses that. The second then gets a placeholder
// until the leader corrects it. Nodes find each other by ID meanwhile.
func initialMembers(m *slots.Map, mg *slots.Group) (members []raft.Server) {
	for _, id := range mg.Initial {
		addr := raft.ServerAddress(m.Founded[id])
		if slices.ContainsFunc(members, func(s raft.Server) bool { return s.Address == addr }) {
			addr = raft.ServerAddress(id + ".invalid:0")
		}
		members = append(members, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: addr})
	}
	return members
}

// unassignedBy reports whether a map has unassigned the local replica. Absence from an old map
// proves nothing, but a record as a former member is permanent.
func (r *Replicas) unassignedBy(id *datadir.Identity, m *slots.Map, group uint32) bool {
	mg := m.Groups[group]
	if mg == nil {
		return group != ControlGroup && group <= m.Last // The whole shard was deleted.
	}
	return mg.Had(r.n.ID(), id.Life(group))
}

// ShouldHave reports whether this node should have a replica of a shard. That is so if the map
// assigns it one, or if it has one while the map does not list the node at all. In the second case,
// a node with an empty disk has replaced it and the old disk was then put back. The old votes count
// until the new node has taken them over.
func (r *Replicas) ShouldHave(id *datadir.Identity, m *slots.Map, group uint32) bool {
	if m.Nodes[r.n.ID()] == nil {
		return id.Groups[group]
	}
	mg := m.Groups[group]
	if mg == nil || !slices.Contains(mg.Members, r.n.ID()) {
		return false
	}
	switch life := mg.Life(r.n.ID()); {
	case id.Groups[group]:
		return life <= id.Life(group) // An old map lists an earlier incarnation.
	case id.GivenUp[group]:
		return life > id.Life(group)
	}
	return true
}

// Halt waits until no replica is busy, unpublishes all replicas, and returns them for the caller to
// close. It calls first just before they disappear. No replica opens until Resume.
func (r *Replicas) Halt(first func()) []io.Closer {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pauseLocked()
	first()
	return r.takeLocked()
}

// PauseOpening waits until no replica is being opened or deleted. No replica opens afterwards until
// undo or Resume is called.
func (r *Replicas) PauseOpening() (undo func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.paused
	r.pauseLocked()
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.paused = was
	}
}

func (r *Replicas) pauseLocked() {
	r.paused = true
	for len(r.busy) > 0 {
		r.mu.Unlock()
		time.Sleep(time.Millisecond)
		r.mu.Lock()
	}
}

func (r *Replicas) takeLocked() (all []io.Closer) {
	for _, g := range r.groups {
		all = append(all, g)
	}
	if c := r.n.control.Swap(nil); c != nil {
		all = append(all, c)
	}
	if w := r.n.witness.Swap(nil); w != nil {
		all = append(all, w)
	}
	r.groups = map[uint32]*store.Group{}
	r.publishLocked()
	return all
}

// Resume allows replicas to open after Halt, and opens the control group immediately.
func (r *Replicas) Resume() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.paused = false
	return r.openControlLocked()
}

// CloseRemoved closes the replicas of a removed node, which would otherwise request votes forever.
// The files remain until the node is reset.
func (r *Replicas) CloseRemoved() {
	r.mu.Lock()
	if r.paused || r.n.Stopping() || len(r.busy) > 0 {
		r.mu.Unlock()
		return // Retry in the next round.
	}
	all := r.takeLocked()
	r.mu.Unlock()
	if err := CloseAll(all); err != nil {
		r.n.Log.Warn("cannot close the replicas of a removed node", "error", err)
	}
}

// CloseAll closes all values and joins their errors.
func CloseAll(all []io.Closer) error {
	var errs []error
	for _, one := range all {
		errs = append(errs, one.Close())
	}
	return errors.Join(errs...)
}

// ChangingIdentity returns the slot map and the node ID, and reports whether a change of identity
// was in progress when it read them. The check for this node's removal must skip that period, in
// which peers would still answer for the old ID.
func (r *Replicas) ChangingIdentity() (m *slots.Map, id string, between bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, id = r.n.Map(), r.n.ID()
	now := r.n.Identity()
	return m, id, r.paused || id != now.Node
}

// VoterIDs returns the IDs of the voting members.
func VoterIDs(members []raft.Server) (ids []string) {
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// VoterCount returns the number of voters in a group.
func VoterCount(r *store.Replica) (votes int) {
	for _, s := range r.Members() {
		if s.Suffrage == raft.Voter {
			votes++
		}
	}
	return votes
}
