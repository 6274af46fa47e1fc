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

// When the majority of a group's voters is gone for good, nobody can be elected any more and nothing is served. A survivor that is
// stopped then becomes a cluster of its own: it has another ID, to which nodes of the old cluster don't connect, and this node is
// the only member of every group. Data of other survivors can be added; the newest copy of each group counts, which by Raft's
// rule is the one whose last entry has the highest term and then the highest index: it has every acknowledged write that any
// of the copies has.
//
// Recovery reads everything before it changes anything: the state of each group is loaded as at a start. That takes as long, and
// what is announced to the operator is then known to be usable. It also shows which slots each group serves, since the slot map
// here may be older than a group's own log.

// RecoverOptions say what a new cluster is made of.
type RecoverOptions struct {
	Dir       string             // data directory of the node that becomes the new cluster
	More      []string           // data directories of other survivors, or copies of them
	Databases int                // as configured; in cluster mode there is one
	Commands  *security.Commands // that rules of users in entries can name
	Progress  io.Writer
}

// Recovery is what a survivor can go on with. Close lets others have the data.
type Recovery struct {
	Node    slots.Node // that becomes the new cluster
	Cluster bool       // its mode
	Groups  []RecoveredGroup
	Lost    []slots.Range // whose keys none of the copies has

	opt     RecoverOptions
	sources []*Stopped // the first is that of Node
	old     *slots.Map
	next    *slots.Map
	running map[string]string       // nodes that have answered, by ID, and where: see findRunning
	Step    func(what string) error // called before each step; an error ends the run there. nil: none
}

// RecoveredGroup is the newest copy of a group.
type RecoveredGroup struct {
	Group       uint32
	Slots       []slots.Range // that it is going to serve
	Keys        int
	Dir         string // where the copy is
	Index, Term uint64 // of its last entry
	Written     time.Time
	Voters      int // of the group, as far as the copy says
	Here        int // of these, how many have their copies here
	Learner     bool

	owned, sealed *fsm.SlotSet
	epoch         uint64
	source        *Stopped
	members       []raft.Server
}

// voters returns the IDs of the replicas that vote, as far as the copy says.
func (g *RecoveredGroup) voters() (ids []string) {
	for _, m := range g.members {
		if m.Suffrage == raft.Voter {
			ids = append(ids, string(m.ID))
		}
	}
	return ids
}

// Whole reports whether the copies here have every acknowledged write: each majority has one of them.
func (g *RecoveredGroup) Whole() bool { return 2*g.Here > g.Voters }

// ErrNoRecovery says that nothing is lost that would need a recovery.
var ErrNoRecovery = errors.New("these nodes form a majority of every shard: start them as they are, and nothing is lost")

// OpenRecovery reads what survivors have. It changes nothing.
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
		if err := r.belongs(s); err != nil {
			return r, fmt.Errorf("%s: %w", dir, err)
		}
	}
	r.Cluster = r.sources[0].Cluster
	control, err := r.newest(datadir.ControlGroup)
	if err != nil {
		return r, err
	}
	if f := r.sources[0].id.Founding; control == nil && f != nil && len(f.Founded) == 1 {
		return r, ErrNoRecovery // it was recovered, and not started since
	}
	if control == nil {
		return r, errors.New("none of these nodes has ever received the slot map, so they have no data of the cluster")
	}
	if r.old, err = readMap(control); err != nil {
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
	if err := r.mayEnd(control); err != nil {
		return r, err
	}
	for i := range r.Groups {
		if err := r.load(ctx, &r.Groups[i]); err != nil {
			return r, err
		}
	}
	r.share()
	return r, r.mayLose()
}

// Close lets others have the data.
func (r *Recovery) Close() (err error) {
	for _, s := range r.sources {
		err = errors.Join(err, s.Close())
	}
	r.sources = nil
	return err
}

// belongs returns why the last of the sources can't be one of them.
func (r *Recovery) belongs(s *Stopped) error {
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

// groups returns the numbers of the data groups that the map or one of the nodes names.
func (r *Recovery) groups() []uint32 {
	all := r.old.GroupIDs()
	for _, s := range r.sources {
		all = append(all, s.Groups()...)
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(id uint32) bool { return id == datadir.ControlGroup })
}

// newest returns the newest copy of a group, nil if none of the nodes has anything of it.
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

// endOf returns the last entry of a replica, zeros if it has nothing, and the members of its group by then.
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

// readMap returns the slot map of a copy of the control group, with all that is in its log.
func readMap(g *RecoveredGroup) (m *slots.Map, err error) {
	a, err := g.source.Archive(datadir.ControlGroup)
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
			c.Apply(&l) // a change that was refused then is refused now
		}
	}
	if err = errors.Join(err, unknown); err != nil {
		return nil, fmt.Errorf("read the slot map: %w", err)
	}
	if c.Map().Cluster != "" {
		return c.Map(), nil
	}
	if f := g.source.id.Founding; f != nil { // it ended before the first entry was made
		return f.Map()
	}
	return nil, errors.New("read the slot map: the node has none")
}

// load reads a group's state to its end, and drops it again.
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

// share decides which group serves which slot, and makes the new map.
func (r *Recovery) share() {
	next := r.old.Clone()
	next.Cluster, next.Moves, next.Gone, next.Supersedes = datadir.NewID(), nil, nil, r.old.SupersededBy(r.Node.ID)
	self := r.Node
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
		return next.Slots[slot] == 0 && r.old.Slots[slot] != 0
	})
	next.Claimed = next.Claimed || r.Lost != nil
	for i := range r.Groups {
		r.Groups[i].Slots = next.RangesOf(r.Groups[i].Group)
	}
	r.next = next
}

// ownerOf returns the group that is to serve a slot, 0 if none of the copies has its keys. What the groups' own logs say comes
// first, the latest by the epoch of the map that it followed: slots may have moved since the map here was written. A group that
// has given up a slot, without knowing who has it, still has all its keys.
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
		if g.epoch == 0 && r.old.Slots[slot] == g.Group && keeper == nil { // of plain mode, or it has never served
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
