package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/node/datadir"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// This file plans the recovery from the permanent loss of a Raft group's majority. A stopped
// survivor becomes a new cluster, in which it is the only member of every group. The cluster gets a
// new ID, so nodes of the old one do not connect to it.
//
// The operator can add the data of other survivors. Recovery uses the most up-to-date replica of
// each group, by Raft's rule: the highest last term, and then the highest last index. That replica
// has every acknowledged write that any of the others has.
//
// Before it changes anything, recovery loads every shard. That takes as long as a server start, but
// proves that the data reported to the operator is usable. It also shows which slots each shard
// owns, because the surviving slot map may be older than the shard's log.

// RecoverOptions specifies the input of a recovery.
type RecoverOptions struct {
	Dir       string             // data directory of the node that becomes the new cluster
	More      []string           // data directories of other survivors, or copies of them
	Databases int                // the server's databases setting
	Commands  *security.Commands // the commands that ACLs in log entries may name
	Progress  io.Writer
}

// Recovery is the plan for a new cluster, which Run carries out. It keeps the survivors' data
// directories locked until Close.
type Recovery struct {
	Node    slots.Node // the node that becomes the new cluster
	Cluster bool       // whether it runs in cluster mode
	Groups  []RecoveredGroup
	Lost    []slots.Range // slots whose keys no surviving replica has

	opt     RecoverOptions
	sources []*Stopped // the first belongs to Node
	old     *slots.Map
	next    *slots.Map
	running map[string]string       // addresses of running nodes by ID; see findRunning
	Step    func(what string) error // if set, called before each step; an error aborts Run
}

// RecoveredGroup describes the most up-to-date surviving replica of a group.
type RecoveredGroup struct {
	Group       uint32
	Slots       []slots.Range // the slots that it will serve
	Keys        int
	Dir         string // the data directory that holds the replica
	Index, Term uint64 // of its last entry
	Written     time.Time
	Voters      int // number of voters in the replica's last Raft configuration
	Here        int // how many of those voters are among the survivors
	Learner     bool

	owned, sealed *fsm.SlotSet
	epoch         uint64
	source        *Stopped
	members       []raft.Server
}

// voters returns the IDs of the voters in the replica's last Raft configuration.
func (g *RecoveredGroup) voters() (ids []string) {
	for _, m := range g.members {
		if m.Suffrage == raft.Voter {
			ids = append(ids, string(m.ID))
		}
	}
	return ids
}

// Whole reports whether the survivors include a majority of the voters, and therefore have every
// acknowledged write.
func (g *RecoveredGroup) Whole() bool { return 2*g.Here > g.Voters }

// ErrNoRecovery means that the survivors can be started without a recovery.
var ErrNoRecovery = errors.New("these nodes form a majority of every shard: start them as they are, and nothing is lost")

// OpenRecovery reads the survivors' data and plans a recovery. It changes nothing.
func OpenRecovery(ctx context.Context, o RecoverOptions) (r *Recovery, err error) {
	r = &Recovery{opt: o}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	named := map[string]bool{}
	for _, dir := range append([]string{o.Dir}, o.More...) {
		if real, err := filepath.EvalSymlinks(dir); err == nil {
			if named[real] {
				return r, fmt.Errorf("%s is specified twice", dir)
			}
			named[real] = true
		}
		s, err := OpenStopped(dir)
		if errors.Is(err, datadir.ErrInUse) {
			return r, fmt.Errorf("%w: stop the server first", err)
		}
		if err != nil {
			return r, fmt.Errorf("%s: %w", dir, err)
		}
		r.sources = append(r.sources, s)
		if err := r.checkSource(s); err != nil {
			return r, fmt.Errorf("%s: %w", dir, err)
		}
	}
	r.Cluster = r.sources[0].Cluster
	control, err := r.newest(datadir.ControlGroup)
	if err != nil {
		return r, err
	}
	if f := r.sources[0].id.Founding; control == nil && f != nil && len(f.Founded) == 1 {
		return r, ErrNoRecovery // The node was already recovered, and has not started since.
	}
	if control == nil {
		return r, errors.New("none of these nodes has ever received the slot map, so they have no data of the cluster")
	}
	if r.old, err = control.source.SlotMap(); err != nil {
		return r, err
	}
	self := r.old.Nodes[r.sources[0].ID]
	if self == nil {
		return r, fmt.Errorf("node %s was removed from its cluster: recover from another surviving node, and pass this one with --add", r.sources[0].ID)
	}
	r.Node = *self
	safe := control.Whole()
	for _, id := range r.groups() {
		g, err := r.newest(id)
		if err != nil {
			return r, err
		}
		if g == nil {
			safe = safe && len(r.old.RangesOf(id)) == 0
			continue
		}
		safe = safe && g.Whole()
		r.Groups = append(r.Groups, *g)
	}
	switch {
	case safe:
		return r, ErrNoRecovery
	case len(r.Groups) == 0:
		return r, errors.New("none of these nodes has data of any shard")
	}
	r.findRunning(ctx, control)
	if err := r.checkMajorityLost(control); err != nil {
		return r, err
	}
	if !r.Cluster && r.Groups[0].Group != slots.FirstGroup {
		return r, errors.New("none of these nodes has data of shard 1, without which a server in plain mode cannot run: " +
			`pass another node's data with --add, or save the remaining keys with "quorate log export"`)
	}
	for i := range r.Groups {
		if err := r.load(ctx, &r.Groups[i]); err != nil {
			return r, err
		}
	}
	r.assignSlots()
	return r, r.checkLostSlots()
}

// Close unlocks the data directories.
func (r *Recovery) Close() (err error) {
	for _, s := range r.sources {
		err = errors.Join(err, s.Close())
	}
	r.sources = nil
	return err
}

// checkSource returns an error if s, the source added last, cannot be used in this recovery.
func (r *Recovery) checkSource(s *Stopped) error {
	first := r.sources[0]
	if _, err := os.Stat(filepath.Join(s.Dir, datadir.NextIdentity)); err == nil {
		return fmt.Errorf("this node was about to discard its data and join another server. Its "+
			"previous data is in place or in %s, as the data of a separate server", datadir.ReplacedDir)
	}
	switch {
	case s.id.Cluster == "":
		return errors.New("this is a single server, which needs no other nodes: start it as it is")
	case s.id.Cluster != first.id.Cluster:
		return fmt.Errorf("this node belongs to cluster %s, but the first node belongs to %s", s.id.Cluster, first.id.Cluster)
	}
	for _, other := range r.sources[:len(r.sources)-1] {
		if other.ID == s.ID {
			return fmt.Errorf("this is a copy of the data in %s", other.Dir)
		}
	}
	return nil
}

// groups returns the shards that the slot map or any survivor lists, in ascending order.
func (r *Recovery) groups() []uint32 {
	all := r.old.GroupIDs()
	for _, s := range r.sources {
		all = append(all, s.Groups()...)
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(id uint32) bool { return id == datadir.ControlGroup })
}

// newest returns the most up-to-date replica of a group, or nil if no survivor has data for it.
func (r *Recovery) newest(group uint32) (best *RecoveredGroup, err error) {
	have := map[string]bool{}
	for _, s := range r.sources {
		if !s.id.Groups[group] {
			continue
		}
		a, err := s.Archive(group)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.Dir, err)
		}
		term, index, now, err := endOf(a)
		if err = errors.Join(err, a.Close()); err != nil {
			return nil, fmt.Errorf("%s: group %d: %w", s.Dir, group, err)
		}
		if index == 0 {
			continue
		}
		have[slots.ServerID(s.ID, s.id.Life(group))] = true
		if best == nil || cmp.Or(cmp.Compare(term, best.Term), cmp.Compare(index, best.Index)) > 0 {
			best = &RecoveredGroup{Group: group, Dir: s.Dir, Term: term, Index: index, source: s, members: now}
		}
	}
	if best == nil {
		return nil, nil
	}
	for _, m := range best.members {
		if m.Suffrage == raft.Voter {
			best.Voters++
			if have[string(m.ID)] {
				best.Here++
			}
		} else if slots.NodeOf(string(m.ID)) == best.source.ID {
			best.Learner = true
		}
	}
	return best, nil
}

// endOf returns the term and index of a replica's last entry, and the Raft configuration at that
// entry. It returns zeros for an empty replica.
func endOf(a *store.Archive) (term, index uint64, members []raft.Server, err error) {
	first, last, err := a.Behind()
	if err != nil {
		return 0, 0, nil, err
	}
	if a.Snapshot != nil {
		term, index, members = a.Snapshot.Term, a.Snapshot.Index, a.Snapshot.Configuration.Servers
	}
	for i := first; i <= last; i++ {
		l, err := a.Entry(i)
		if err != nil {
			return 0, 0, nil, err
		}
		if term, index = l.Term, i; l.Type == raft.LogConfiguration {
			members = raft.DecodeConfiguration(l.Data).Servers
		}
	}
	return term, index, members, nil
}

// SlotMap rebuilds the slot map from the node's replica of the control group, applying its whole
// log.
func (s *Stopped) SlotMap() (m *slots.Map, err error) {
	a, err := s.Archive(datadir.ControlGroup)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, a.Close()) }()
	var unknown error
	c := slots.NewControl(nil, func(err error) { unknown = err })
	if a.Snapshot != nil {
		content, err := a.Content()
		if err != nil {
			return nil, err
		}
		if err := c.Restore(content); err != nil {
			return nil, err
		}
	}
	first, last, err := a.Behind()
	for i := first; i <= last && err == nil && unknown == nil; i++ {
		var l raft.Log
		if l, err = a.Entry(i); err == nil && l.Type == raft.LogCommand {
			c.Apply(&l) // Changes that were rejected originally are rejected again.
		}
	}
	if err = errors.Join(err, unknown); err != nil {
		return nil, fmt.Errorf("read the slot map: %w", err)
	}
	if c.Map().Cluster != "" {
		return c.Map(), nil
	}
	if f := s.id.Founding; f != nil { // The node stopped before the first map was logged.
		return f.Map()
	}
	return nil, errors.New("read the slot map: the node has none")
}

// load replays a shard's snapshot and log to fill in g, and then frees the state.
func (r *Recovery) load(ctx context.Context, g *RecoveredGroup) (err error) {
	fmt.Fprintf(r.opt.Progress, "reading shard %d\n", g.Group)
	defer func() {
		if err != nil && !r.Cluster && strings.Contains(err.Error(), "database") {
			err = fmt.Errorf("%w (use --databases to specify how many the server has)", err)
		}
		if err != nil {
			err = fmt.Errorf("%s: group %d: %w", g.Dir, g.Group, err)
		}
	}()
	a, err := g.source.Archive(g.Group)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.Close()) }()
	o := fsm.Options{Databases: max(1, r.opt.Databases), Cluster: r.Cluster, Shard: !r.Cluster && g.Group != slots.FirstGroup, Commands: r.opt.Commands}
	if o.Skip, err = g.source.Skip(g.Group); err != nil {
		return err
	}
	m, err := a.State(o)
	if err != nil {
		return err
	}
	defer m.Drop()
	first, last, err := a.Behind()
	for i := first; i <= last && err == nil; i++ {
		if err = ctx.Err(); err != nil {
			return err
		}
		var l raft.Log
		if l, err = a.Entry(i); err == nil && l.Type == raft.LogCommand && i > m.Index() {
			err = m.Apply(i, l.Data, nil)
		}
	}
	if err != nil {
		return err
	}
	for db := range m.Keyspace().Databases() {
		g.Keys += m.Keyspace().DB(db).Len()
	}
	if m.Now() > 0 {
		g.Written = time.UnixMilli(m.Now())
	}
	g.owned, g.epoch = m.Owned()
	g.sealed, _ = m.Transfer.Sealed()
	return nil
}

// assignSlots builds the new cluster's slot map, and records the lost slots. In cluster mode, they
// remain unassigned until the operator decides. Plain mode has no command that assigns slots, so
// its first shard gets them.
func (r *Recovery) assignSlots() {
	next := r.old.Clone()
	next.Cluster, next.Moves, next.Gone, next.Supersedes = datadir.NewID(), nil, nil, r.old.SupersededBy(r.Node.ID)
	self := r.Node
	// Clear what the old map recorded about the node, such as that it had failed or was leaving.
	self.Keep(&slots.Node{})
	self.Replica, self.Witness, self.Serves = false, false, false
	r.Node = self
	next.Nodes = map[string]*slots.Node{self.ID: &self}
	next.Founded = map[string]string{self.ID: self.PeerAddr()}
	next.Groups = map[uint32]*slots.Group{}
	for _, id := range r.old.GroupIDs() {
		next.Last = max(next.Last, id)
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		next.Last, next.Epoch = max(next.Last, g.Group), max(next.Epoch, g.epoch)
		next.Groups[g.Group] = &slots.Group{ID: g.Group, Members: []string{self.ID}, Initial: []string{self.ID}, Preferred: self.ID}
	}
	next.Epoch++
	r.Lost = slots.RangesWhere(func(slot int) bool {
		next.Slots[slot] = r.ownerOf(slot)
		lost := next.Slots[slot] == 0 && r.old.Slots[slot] != 0
		if lost && !r.Cluster {
			next.Slots[slot] = slots.FirstGroup
		}
		return lost
	})
	// An unclaimed map means that one node serves all slots by default, which must not apply to
	// lost slots.
	next.Claimed = next.Claimed || r.Lost != nil
	for i := range r.Groups {
		r.Groups[i].Slots = next.RangesOf(r.Groups[i].Group)
	}
	r.next = next
}

// ownerOf returns the shard that will serve a slot, or 0 if no surviving replica has its keys. The
// shards' own logs take precedence over the slot map, which may predate a migration. If two shards
// claim the slot, the one whose slots changed at the higher epoch of the map wins. If none does, a
// shard that has sealed the slot (stopped serving it, to hand it over) still has all its keys.
func (r *Recovery) ownerOf(slot int) uint32 {
	var owner, keeper *RecoveredGroup
	for i := range r.Groups {
		g := &r.Groups[i]
		if g.owned != nil && g.owned.Has(uint16(slot)) && (owner == nil || g.epoch > owner.epoch) {
			owner = g
		}
		if g.sealed != nil && g.sealed.Has(uint16(slot)) && (keeper == nil || g.epoch > keeper.epoch) {
			keeper = g
		}
		// Epoch 0 means plain mode, or a shard that has never served.
		if g.epoch == 0 && r.old.Slots[slot] == g.Group && keeper == nil {
			keeper = g
		}
	}
	switch {
	case owner != nil:
		return owner.Group
	case keeper != nil:
		return keeper.Group
	}
	return 0
}

// Slots returns how many slots are served when the recovery is done.
func (r *Recovery) Slots() int { return hashslot.Count - slots.Count(r.next.RangesOf(0)) }
