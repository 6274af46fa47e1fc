package storage

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// Files reads and writes RDB and append-only files, for initial data, dumps and backups.
type Files struct {
	n         *core.Core
	replicas  *core.Replicas
	forwarder *forward.Forwarder
	router    filesRouter
	reads     filesReads

	lent groupFiles

	mu     sync.Mutex
	loaded fsm.Loaded // Statistics of the initial data in plain mode.
	began  bool       // See BeganFromFiles.
	seeded bool       // Whether append-only files were loaded completely.
}

// The methods of other parts that Files calls.
type (
	filesRouter interface {
		Route(slot int) (*store.Group, string)
		Redirect(slot int) string
		MovedTo(slot int, to *slots.Node, tls bool) string
	}
	filesReads interface{ LedGroups() []*store.Group }
)

// NewFiles returns the Files of a node.
func NewFiles(n *core.Core, replicas *core.Replicas,
	forwarder *forward.Forwarder, router filesRouter, reads filesReads) Files {
	return Files{n: n, replicas: replicas, forwarder: forwarder, router: router,
		reads: reads}
}

// RegisterServices registers this part's handlers on the peer port.
func (fl *Files) RegisterServices() {
	if !fl.n.ClusterMode() {
		fl.n.Mux.Handle(core.SvcGroupFile, fl.serveGroupFile)
	}
}

// ErrIncomplete is returned by Dump while a local replica is unavailable, because a partial file
// would be mistaken for a complete one.
var ErrIncomplete = errors.New("this node does not currently have all its data")

// Dump writes this node's data as one RDB file without blocking clients. In plain mode, the file
// has all data, including shards fetched from other nodes. In cluster mode, it has all local
// replicas, whether they lead or not. It includes every write acknowledged before the call,
// provided that the leaders respond.
//
// The files of different nodes overlap; "quorate backup" stores each key once. If a file had only
// the shards that its node leads, a shard whose leader changes between two nodes' saves would be in
// no file. While a replica is unavailable, a save waits and then fails, which keeps the previous
// file. That is better than a file that silently lacks a shard.
//
// begin is called for each shard at the moment of its snapshot, and all is called with the last of
// them. Both may be nil.
func (fl *Files) Dump(w io.Writer, file fsm.File, begin func(LogPosition), all func()) error {
	groups, err := fl.CompleteGroups()
	if err != nil {
		return err
	}
	file.Node = fl.n.ID()
	if fl.n.Clustered() {
		catchUp(groups)
	}
	away := fl.RemoteShards(fl.n.Map(), groups)
	if len(away) > 0 && file.AOFBase {
		return fl.Whole()
	}
	fetched, gone, err := fl.fetch(away, file)
	defer gone()
	if err != nil {
		return err
	}
	var parts []fsm.SnapshotPart
	for i, g := range groups {
		part, done, err := g.Export(file, func(of *fsm.Stats, changes int64) {
			if begin != nil {
				begin(LogPosition{Group: g.ID(), Of: of, Changes: changes})
			}
			if all != nil && i == len(groups)-1 {
				all()
			}
		})
		if err != nil {
			return fmt.Errorf("%w: group %d: %w", ErrIncomplete, g.ID(), err)
		}
		defer done()
		parts = append(parts, part)
	}
	if now, err := fl.CompleteGroups(); err != nil || !slices.Equal(now, groups) {
		return errors.Join(fmt.Errorf("%w: its shards have changed", ErrIncomplete), err)
	}
	if err := fl.allSlots(parts, fetched); err != nil {
		return err
	}
	if !fl.n.ClusterMode() {
		for i := range parts {
			parts[i].Group = 0 // A plain-mode file does not mention shards.
		}
	}
	if len(groups) == 0 {
		file.Now = time.Now().UnixMilli()
	}
	return fsm.WriteFile(store.PaceUnless(w, file.Urgent, groups...), file, parts, fetched...)
}

// LogPosition identifies the state of a shard that a file contains.
type LogPosition struct {
	Group   uint32
	Of      *fsm.Stats // The statistics that Changes belongs to; see store.Group.Changes.
	Changes int64
}

// writeBackTimeout is how long a file waits for the results of cross-shard transactions.
const writeBackTimeout = 2 * time.Second

// catchUp waits until the replicas have caught up with those leaders that respond.
func catchUp(groups []*store.Group) {
	var wg sync.WaitGroup
	for _, g := range groups {
		// Bounded by the timeout and awaited below.
		wg.Go(func() {
			g.CatchUp(time.Second)
			g.AwaitWriteBacks(writeBackTimeout)
		})
	}
	wg.Wait()
}

// Complete reports whether all replicas that Dump needs are available.
func (fl *Files) Complete() bool {
	_, err := fl.CompleteGroups()
	return err == nil
}

// HasData reports whether Dump would succeed and include at least one local shard.
func (fl *Files) HasData() bool {
	groups, err := fl.CompleteGroups()
	return err == nil && len(groups) > 0
}

// CompleteGroups returns the replicas that this node should have, sorted by ID, or ErrIncomplete. A
// replica that is being removed counts as incomplete until it is gone.
func (fl *Files) CompleteGroups() (groups []*store.Group, err error) {
	m := fl.n.Map()
	if fl.n.Clustered() && m.Cluster == "" {
		return nil, fmt.Errorf("%w: the slot map is not known yet", ErrIncomplete)
	}
	var ids []uint32
	self := fl.n.Identity()
	for id := range self.Groups {
		if id != core.ControlGroup {
			ids = append(ids, id)
		}
	}
	for id := range m.Groups {
		if !self.Groups[id] && fl.replicas.ShouldHave(&self, m, id) {
			ids = append(ids, id)
		}
	}
	if fl.n.IsWitness() && !fl.n.Options.Witness {
		return nil, nil // A witness fetches all data for its files.
	}
	slices.Sort(ids)
	usable := fl.replicas.Usable()
	for _, id := range ids {
		switch g := usable[id]; {
		case g == nil:
			return nil, fmt.Errorf("%w: the replica of shard %d is being opened, rebuilt or removed", ErrIncomplete, id)
		case !g.Startup.Synced() || !g.Startup.Complete():
			return nil, fmt.Errorf("%w: the replica of shard %d is behind", ErrIncomplete, id)
		default:
			groups = append(groups, g)
		}
	}
	return groups, nil
}

// allSlots returns ErrIncomplete if a slot is in none of the snapshots because it was migrating
// between them. It also fails if a fetched file shares a slot with another part, because slots
// cannot be excluded from a fetched file.
func (fl *Files) allSlots(parts []fsm.SnapshotPart, fetched []*fsm.FetchedPart) error {
	m := fl.n.Map() // It may have a single shard although the replica has already lost slots.
	var missing []string
	for slot := range uint16(hashslot.Count) {
		mine, there, came := !fl.n.ClusterMode() && m.Slots[slot] != 0, false, 0
		for _, p := range parts {
			mine = mine || p.Group == m.Slots[slot]
			there = there || p.Slots() == nil || p.Slots().Has(slot)
		}
		for _, p := range fetched {
			if p.Slots.Has(slot) {
				came++
			}
		}
		if mine && !there && came == 0 || came > 1 || came == 1 && there {
			missing = append(missing, fmt.Sprint(slot))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if len(missing) > 5 {
		missing = append(missing[:5], "...")
	}
	return fmt.Errorf("%w: slots %s were moving to another shard", ErrIncomplete, strings.Join(missing, ", "))
}
