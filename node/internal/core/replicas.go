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

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// Replicas has the replicas of groups on this node: it opens them, closes them, and deletes what the map has taken away. What the core
// shows of them is to look at.
type Replicas struct {
	n   *Core
	wal atomic.Pointer[wal.WAL] // the log that all groups share; nil with one file a group, and before it is open

	fsync sync.Mutex // held while the policy of wal changes; guards Options.Fsync from then on

	// mu guards what stands below it, and is held while a replica's files are opened: one after the other.
	mu      sync.Mutex
	groups  map[uint32]*store.Group // of data groups
	busy    map[uint32]bool         // groups whose replica is being opened or deleted
	resting bool                    // none is opened: the node is about to have another identity

	// Fixed before the first replica is opened.
	open  func(group uint32, life int, members []raft.Server) error // opens one of a data group that is marked as busy: Node.openGroup
	leads func(ctx context.Context, control *store.Replica) error   // called when this node has begun to lead the control group
}

// NewReplicas returns the replicas of a node.
func NewReplicas(n *Core,
	open func(group uint32, life int, members []raft.Server) error) *Replicas {
	return &Replicas{n: n, open: open, leads: MapWriter{n}.foundMap,
		groups: map[uint32]*store.Group{}, busy: map[uint32]bool{}}
}

// ControlGroup is the number of the control group.
const ControlGroup = datadir.ControlGroup

// DirOf returns the directory of a group's replica.
func (r *Replicas) DirOf(group uint32) string { return datadir.GroupDir(r.n.Options.Dir, group) }

// OpenFiles opens the files of a replica that is about to be opened, and returns which life it has: life is that of a new one.
func (r *Replicas) OpenFiles(group uint32, life int) (*store.Files, int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f, err := r.filesLocked(group, life)
	id := r.n.Identity()
	return f, id.Life(group), err
}

// filesLocked opens a group's files, after making sure that this node either
// never had the replica or still has it.
func (r *Replicas) filesLocked(group uint32, life int) (*store.Files, error) {
	id := r.n.Identity()
	if id.Groups[group] && r.n.Disk != nil {
		if err := r.lost(group); err != nil {
			return nil, err
		}
	}
	if id.GivenUp[group] {
		// Deleting the former one may have failed: nothing of it may be in the next.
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
	// After an error it is tried again when the disk has room.
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		if next.Groups[group] {
			return false
		}
		next.Groups[group] = true
		delete(next.GivenUp, group) // whoever begins a new one knows of the old one
		next.SetLife(group, life)
		return true
	}); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// AwaitSpace waits a moment before files are made for which the disk had no room. A process that ended instead would
// begin again and again, and lead nothing meanwhile.
func (r *Replicas) AwaitSpace(what string, err error) {
	r.n.Log.Warn(what, "error", err)
	r.n.Sleep(context.Background(), beginAgain)
}

// beginAgain is the pause between two attempts to make a replica's files on a full disk.
const beginAgain = 5 * time.Second

// OpenControl starts the replica of the control group.
func (r *Replicas) OpenControl() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.openControlLocked()
}

func (r *Replicas) openControlLocked() error {
	files, err := r.filesLocked(ControlGroup, 1)
	if err != nil {
		return err
	}
	link := NewLink(r.n.Mux, ControlGroup, 1)
	c, err := store.OpenReplica(store.ReplicaOptions{
		Group: ControlGroup, NodeID: r.n.ID(), FSM: r.n.slotMap, Files: files, Disk: r.n.Disk,
		Transport: link, Logger: r.n.Log.Named("control"), Timeout: r.n.Options.Timeout, Silence: r.n.SilenceTimeout, OnLeaderKnown: r.n.Pace.Stir,
		SnapshotEntries: 1024, OnLeader: func(ctx context.Context, _ uint64) error { return r.leads(ctx, r.openedControl()) },
	})
	if err != nil {
		return err
	}
	r.n.control.Store(c)
	if id := r.n.Identity(); id.Founding != nil {
		members := controlFounders(id.Founding.Founded)
		// A learner gets the first members with the log.
		if slices.ContainsFunc(members, func(s raft.Server) bool { return string(s.ID) == r.n.ID() && s.Suffrage == raft.Voter }) {
			err = c.Bootstrap(members)
		}
	}
	CampaignIfSoleVoter(link, c.Members(), r.n.ID())
	return err
}

// openedControl returns the replica of the control group once openControl is through: it may lead before that.
func (r *Replicas) openedControl() *store.Replica {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.n.Control()
}

// controlFounders returns the first members of the control group: voters on a few nodes, learners on the rest.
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

// maxControlVoters is the number of nodes that vote in the control group.
const maxControlVoters = 5

// ControlVoters returns how many of so many nodes are to vote in the control group. An even number tolerates no more
// failures than one less, and needs one node more to agree. A cluster that was founded with four voters keeps them.
func ControlVoters(nodes int) int {
	if nodes > 2 && nodes < maxControlVoters {
		return 3
	}
	return min(nodes, maxControlVoters)
}

// Add shows a data group's replica, which is open from now on. Close closes it.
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

// publishLocked makes the set of groups visible to routing.
func (r *Replicas) publishLocked() { r.n.table.Store(newGroupTable(maps.Clone(r.groups))) }

// Usable returns the replicas of data groups that are open, and neither being opened again nor deleted.
func (r *Replicas) Usable() map[uint32]*store.Group {
	r.mu.Lock()
	defer r.mu.Unlock()
	open := maps.Clone(r.groups)
	maps.DeleteFunc(open, func(id uint32, _ *store.Group) bool { return r.busy[id] })
	return open
}

// ClaimReplica marks a replica as busy: the caller closes it, and opens it again by openBusy. False: it isn't this node's any more, or somebody
// else does something of the kind.
func (r *Replicas) ClaimReplica(g *store.Group) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resting || r.busy[g.ID()] || r.groups[g.ID()] != g {
		return false
	}
	r.busy[g.ID()] = true
	return true
}

// OpenBusy opens a replica that was marked as busy. An error because the node stops is
// none.
func (r *Replicas) OpenBusy(group uint32, life int, members []raft.Server) error {
	err := r.open(group, life, members)
	r.ReleaseReplica(group)
	if r.n.Stopping() {
		return nil
	}
	return err
}

func (r *Replicas) ReleaseReplica(group uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.busy, group)
}

// Reopen closes a replica that can't be used any more and opens it from its files.
func (r *Replicas) Reopen(g *store.Group) error {
	// Closing answers what is in flight; an error of it changes nothing.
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
	return r.OpenBusy(g.ID(), 1, nil)
}

// Reconcile starts the replicas that the map gives this node, and stops and deletes those it has taken away. free are the groups that do
// without this node's replica, and begins those of which it may begin one.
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

// compare is follow, but leaves it to the caller to close, delete and release what was taken away: nil stands for a replica that isn't open.
func (r *Replicas) compare(m *slots.Map, free, begins map[uint32]bool) (gone map[uint32]*store.Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resting {
		return nil
	}
	gone = map[uint32]*store.Group{}
	id := r.n.Identity()
	for group, g := range r.groups {
		if r.busy[group] {
			continue // later
		}
		if !r.ShouldHave(&id, m, group) && free[group] && r.lostTo(&id, m, group) {
			gone[group] = g
			delete(r.groups, group)
			r.busy[group] = true // until it is deleted
		}
	}
	// What was taken away while the node was down isn't open.
	for group := range id.Groups {
		if r.groups[group] == nil && !r.busy[group] && free[group] && r.lostTo(&id, m, group) {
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
			continue // the map may be an old one: they come one after the other at a start
		}
		// Owned by Node. Ends when the replica is open, which n.stop cuts short.
		if r.n.Spawn(func() { r.start(m, mg) }) {
			r.busy[group] = true
		}
	}
	r.publishLocked()
	return gone
}

// start starts a replica that the map gives this node. Those of several groups
// are loaded beside each other.
func (r *Replicas) start(m *slots.Map, mg *slots.Group) {
	var members []raft.Server
	if slices.Contains(mg.Initial, r.n.ID()) {
		for _, id := range mg.Initial {
			members = append(members, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(m.Founded[id])})
		}
	}
	if err := r.OpenBusy(mg.ID, mg.Life(r.n.ID()), members); err != nil {
		r.n.Options.Fatal(fmt.Errorf("start group %d: %w", mg.ID, err))
	}
	r.n.Wake()
}

// lostTo reports whether a map has taken this node's replica of a group away. That an older map doesn't name the node as a member
// yet says nothing; that it was one stays true.
func (r *Replicas) lostTo(id *datadir.Identity, m *slots.Map, group uint32) bool {
	mg := m.Groups[group]
	if mg == nil {
		return group != ControlGroup && group <= m.Last // with its group
	}
	return mg.Had(r.n.ID(), id.Life(group))
}

// ShouldHave reports whether this node, by its identity, is to have a replica of a group: one that the map gives it, or one that
// it has while the map doesn't name the node at all. Then another one has begun at its address with an empty
// disk, and the votes of the old disk, should that be put back, count until the new one has them.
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
		return life <= id.Life(group) // an older map names an earlier one
	case id.GivenUp[group]:
		return life > id.Life(group)
	}
	return true
}

// Halt takes all replicas out of service, once none is being opened or deleted, and opens none before resume. first is called before they
// are gone for others. The caller closes them.
func (r *Replicas) Halt(first func()) []io.Closer {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pauseLocked()
	first()
	return r.takeLocked()
}

// PauseOpening waits until no replica is being opened or deleted. None is opened afterwards, until undo or
// resume is called.
func (r *Replicas) PauseOpening() (undo func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.resting
	r.pauseLocked()
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.resting = was
	}
}

func (r *Replicas) pauseLocked() {
	r.resting = true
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

// Resume opens replicas again after halt, that of the control group at once.
func (r *Replicas) Resume() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.resting = false
	return r.openControlLocked()
}

// CloseRemoved closes the replicas of a node that was removed: they would ask the others for votes for ever. The files stay until it is reset.
func (r *Replicas) CloseRemoved() {
	r.mu.Lock()
	if r.resting || r.n.Stopping() || len(r.busy) > 0 {
		r.mu.Unlock()
		return // later
	}
	all := r.takeLocked()
	r.mu.Unlock()
	if err := CloseAll(all); err != nil {
		r.n.Log.Warn("cannot close the replicas of a removed node", "error", err)
	}
}

func CloseAll(all []io.Closer) error {
	var errs []error
	for _, one := range all {
		errs = append(errs, one.Close())
	}
	return errors.Join(errs...)
}

// ChangingIdentity reports whether this node is about to have another identity, or has its ID already and nothing else of it. m is its map and id
// its ID at that moment.
func (r *Replicas) ChangingIdentity() (m *slots.Map, id string, between bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, id = r.n.Map(), r.n.ID()
	now := r.n.Identity()
	return m, id, r.resting || id != now.Node
}

// VoterIDs returns the IDs of those members of a group that vote.
func VoterIDs(members []raft.Server) (ids []string) {
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// VoterCount returns how many vote in a group.
func VoterCount(r *store.Replica) (votes int) {
	for _, s := range r.Members() {
		if s.Suffrage == raft.Voter {
			votes++
		}
	}
	return votes
}
