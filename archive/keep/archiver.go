package keep

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/internal/retry"
)

// This file coordinates a node's uploads to the log archive, from which the data can be restored to
// a point in time. For each shard, an uploader (the type leader) sends snapshots (bases), Raft
// entries and restore points to the backup location (Target). A restore point, or moment, records
// the commit index at a given time.

// An archiver does this node's work for one Target. It polls the local replicas, records their
// restore points, and runs a leader for each shard of which this node is the primary. It also runs
// the integrity checks and writes the node's checkpoint.
type archiver struct {
	o        Options
	tuning   tuning
	t        *Target
	progress *progressTable
	began    time.Time
	ctx      context.Context
	cancel   context.CancelFunc
	stop     chan struct{} // closed to request a final flush
	done     chan struct{} // closed when all writing has stopped
	uploads  chan struct{}
	baseSlot chan struct{}

	finish   func()        // closes stop, and cancels ctx if the flush takes too long
	activity atomic.Uint64 // incremented when a poll finds new entries in a local replica
	checked  atomic.Bool   // a check has ended: the checkpoint is rewritten, as it may be lost
	damage   atomic.Int64

	mu          sync.Mutex
	groups      map[uint32]*group
	failures    map[task]error
	shardSets   []shardSet                    // the latest changes, oldest first
	reported    map[string][]archive.Position // the stored checkpoints, by node
	unreadable  error                         // why another node's checkpoint could not be read
	silentSince map[uint32]int64              // Unix ms of each shard's last known position
}

// shardSet lists the shards that own slots from a time on, which is relative to archiver.began.
type shardSet struct {
	since time.Duration
	ids   []uint32
}

// maxShardSets bounds the changes that a file's header lists.
const maxShardSets = 32

// group is the archiver's state for one local replica.
type group struct {
	moments   moments
	leader    *leader          // nil unless this node is archiving the shard
	retire    func()           // tells leader to flush and stop
	committed uint64           // commit index at the last poll
	position  archive.Position // of this node's last leader
	ended     chan struct{}    // closed when leader has ended
}

// task identifies an activity whose latest error is kept in archiver.failures.
type task struct {
	group uint32
	kind  taskKind
}

type taskKind int

const (
	entries taskKind = iota
	base
	checking      // not specific to a shard
	checkpointing // not specific to a shard
)

// progressTable remembers the progress of stopped leaders, so that a leader that Keeper.Set
// restarts in the same term and location does not overwrite its own file. It is safe for concurrent
// use.
type progressTable struct {
	mu sync.Mutex
	by map[progressKey]progress
}

type progressKey struct {
	location string // Target.Shown
	group    uint32
	term     uint64
}

func (f *progressTable) get(k progressKey) progress {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.by[k]
}

func (f *progressTable) note(k progressKey, p progress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for old := range f.by { // Earlier terms never resume.
		if old.group == k.group && old.term < k.term {
			delete(f.by, old)
		}
	}
	if f.by == nil {
		f.by = map[progressKey]progress{}
	}
	f.by[k] = p
}

func newArchiver(o Options, h tuning, target *Target, far *progressTable) *archiver {
	ctx, cancel := context.WithCancel(context.Background())
	n := &archiver{o: o, tuning: h, t: target, progress: far, began: time.Now(), ctx: ctx, cancel: cancel, stop: make(chan struct{}), done: make(chan struct{}),
		uploads: make(chan struct{}, maxUploads), baseSlot: make(chan struct{}, 1), groups: map[uint32]*group{}, failures: map[task]error{},
		reported: map[string][]archive.Position{}, silentSince: map[uint32]int64{}}
	n.finish = sync.OnceFunc(func() {
		close(n.stop)
		time.AfterFunc(2*flushTimeout, cancel)
	})
	return n
}

// run archives until ctx ends or stop closes. It first waits for before, which closes when the
// previous archiver of the same location has stopped.
func (n *archiver) run(before <-chan struct{}) {
	defer close(n.done)
	defer func() {
		if err := n.t.Close(); err != nil {
			n.o.Log.Debug("cannot close the log archive's location", "error", err)
		}
	}()
	defer n.cancel()
	if before != nil {
		<-before
	}
	watching, endWatching := context.WithCancel(n.ctx)
	defer endWatching()
	var writer, readers sync.WaitGroup
	defer readers.Wait()
	// Owned by run, which waits for them. They stop with watching.
	writer.Go(func() { n.checkpoints(watching) })
	readers.Go(func() { n.checks(watching) })
	readers.Go(func() { n.watchOthers(watching) })
	for running := true; running; {
		n.poll()
		running = retry.SleepOrStop(n.ctx, n.stop, n.tuning.poll)
	}
	endWatching()
	n.poll() // the last restore point, which is the same for all shards
	n.stopLeaders()
	writer.Wait()
	if n.ctx.Err() == nil {
		n.writeLastCheckpoint(n.ctx)
	}
}

// leaders returns the leaders whose replicas are still primaries in the same term.
func (n *archiver) leaders() (all []*leader) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, g := range n.groups {
		if g.leader != nil && g.leader.g.Serving() == g.leader.term {
			all = append(all, g.leader)
		}
	}
	return all
}

// header returns the header of a file that was begun at a time.
func (n *archiver) header(name string, begun time.Time) archive.Header {
	server, _ := n.o.Server()
	server.Format = archive.Format
	h := archive.Header{Name: name, About: server.About}
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, s := range n.shardSets {
		if last := i+1 == len(n.shardSets); last || n.shardSets[i+1].since > begun.Sub(n.began)-maxBackoff {
			since, _ := n.unixMilli(s.since)
			h.Shards = append(h.Shards, archive.ShardSet{Since: since, IDs: s.ids})
		}
	}
	return h
}

// noteShards records a change in the shards that own slots. The caller holds mu.
func (n *archiver) noteShards(now time.Duration) {
	primaries := n.o.Shards().Primaries
	if last := len(n.shardSets) - 1; last >= 0 && len(n.shardSets[last].ids) == len(primaries) &&
		!slices.ContainsFunc(n.shardSets[last].ids, func(id uint32) bool { _, owns := primaries[id]; return !owns }) {
		return
	}
	if len(primaries) > 0 {
		n.shardSets = append(n.shardSets[max(0, len(n.shardSets)+1-maxShardSets):], shardSet{now, slices.Sorted(maps.Keys(primaries))})
	}
	maps.DeleteFunc(n.silentSince, func(id uint32, _ int64) bool { _, owns := primaries[id]; return !owns })
}

// stopLeaders tells all leaders to flush and stop, and waits for them.
func (n *archiver) stopLeaders() {
	n.mu.Lock()
	all := make([]<-chan struct{}, 0, len(n.groups))
	for _, g := range n.groups {
		if g.leader != nil {
			g.retire()
			all = append(all, g.ended)
		}
	}
	n.mu.Unlock()
	for _, ended := range all {
		<-ended
	}
}

// poll records a restore point for each local replica, and starts and stops leaders as primaries
// change.
func (n *archiver) poll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	all, here := n.o.Groups(), map[uint32]bool{}
	began, committed := time.Since(n.began), make([]uint64, len(all))
	for i, r := range all {
		committed[i] = r.Committed()
	}
	n.o.At(n.began) // Prime the shared clock before a leader needs it.
	now := time.Since(n.began)
	timely := now-began < pollEvery // After a stall, the indexes are too old for this time.
	serves := false
	for i, r := range all {
		here[r.ID()] = true
		g := n.groups[r.ID()]
		if g == nil {
			g = &group{}
			n.groups[r.ID()] = g
		}
		term := r.Serving()
		serves = serves || term != 0
		if timely {
			g.moments.note(moment{now, committed[i]}, term != 0)
		}
		if committed[i] != g.committed {
			g.committed = committed[i]
			n.activity.Add(1)
		}
		switch {
		case g.leader == nil:
		case g.leader.term != term:
			g.retire()
		default:
			if timely {
				g.leader.state.observe(moment{now, committed[i]})
			}
		}
		if n.reapLeader(g) && term != 0 {
			n.startLeader(g, r, term)
		}
	}
	// A starting node replays old slot maps. A primary waits for the newest before it serves.
	if serves || len(n.shardSets) > 0 {
		n.noteShards(now)
	}
	for id, g := range n.groups {
		if !here[id] {
			if g.retire != nil {
				g.retire()
			}
			if n.reapLeader(g) {
				delete(n.groups, id)
			}
		}
	}
}

// reapLeader removes g's leader if it has stopped, and reports whether g now has none. The caller
// holds mu.
func (n *archiver) reapLeader(g *group) bool {
	if g.leader == nil {
		return true
	}
	select {
	case <-g.ended:
		if p, ok := n.positionOf(g.leader); ok {
			g.position = p
		}
		delete(n.failures, task{g.leader.g.ID(), entries})
		delete(n.failures, task{g.leader.g.ID(), base})
		g.leader = nil
		return true
	default:
		return false
	}
}

// startLeader starts uploading a shard's entries and bases. The caller holds mu.
func (n *archiver) startLeader(g *group, r Group, term uint64) {
	self := archive.File{Group: r.ID(), Node: shortID(n.o.Node()), Term: term, Encrypted: len(n.t.Recipients) > 0}.WithKey(n.t.Key)
	key := progressKey{n.t.Shown, r.ID(), term}
	l := &leader{o: &n.o, origin: n.began, t: n.t, g: r, term: term, moments: &g.moments, uploads: n.uploads, log: n.o.Log, tuning: n.tuning, previous: n.progress.get(key), header: n.header,
		bases: bases{t: n.t, g: r, self: self, exists: n.o.Exists, slot: n.baseSlot, log: n.o.Log, poll: n.tuning.base, header: n.header}}
	l.state.began = time.Since(n.began)
	ctx, cancel := context.WithCancel(n.ctx)
	ended, stop := make(chan struct{}), make(chan struct{})
	g.leader, g.ended = l, ended
	g.retire = sync.OnceFunc(func() {
		close(stop)
		time.AfterFunc(flushTimeout, cancel)
	})
	var both sync.WaitGroup
	// Owned by the archiver, which waits for ended. Both goroutines stop with ctx. When stop
	// closes, the one for entries flushes and then cancels the one for bases.
	both.Go(func() { l.bases.run(ctx, func(err error) { n.recordResult(task{r.ID(), base}, err) }) })
	go func() {
		l.run(ctx, stop, func(err error) { n.recordResult(task{r.ID(), entries}, err) })
		cancel()
		both.Wait()
		if p := l.state.progress(); p.next != 0 {
			n.progress.note(key, p)
		}
		close(ended)
	}()
}

// shortID returns the prefix of a node ID that is used in file names. Names of bases and log files
// remain unique, because a shard has only one leader per term.
func shortID(node string) string { return node[:min(len(node), 8)] }

// recordResult stores the outcome of a task's latest attempt. It logs only the first failure, and
// the recovery of all tasks.
func (n *archiver) recordResult(of task, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	before := len(n.failures)
	if err != nil {
		n.failures[of] = err
	} else {
		delete(n.failures, of)
	}
	switch {
	case before == 0 && err != nil:
		n.o.Log.Warn("cannot write to the log archive: retrying; new entries will be sent later if they are still in the Raft log",
			"place", n.t.Shown, "reason", err)
	case before > 0 && len(n.failures) == 0:
		n.o.Log.Info("the log archive is writable again", "place", n.t.Shown)
	}
}
