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

// keeping is an archive in one place: it looks who leads, and has a leader work for each group that this node does.
type keeping struct {
	o       Options
	habits  habits
	t       *Target
	far     *far
	began   time.Time
	ctx     context.Context
	cancel  context.CancelFunc
	stop    chan struct{} // closed when what is left is to be sent
	done    chan struct{} // closed when nothing is written any more
	uploads chan struct{}
	bases   chan struct{}

	finish   func()        // closes stop, and cancels ctx if the end takes too long
	activity atomic.Uint64 // counts the looks at which a replica on this node had new entries
	checked  atomic.Bool   // a check has ended: the checkpoint is rewritten, as it may be lost
	damage   atomic.Int64

	mu          sync.Mutex
	groups      map[uint32]*group
	troubles    map[trouble]error
	shardSets   []shardSet                    // the latest changes, oldest first
	reported    map[string][]archive.Position // the stored checkpoints, by node
	unreadable  error                         // why another node's checkpoint could not be read
	silentSince map[uint32]int64              // Unix ms of each shard's last known position
}

// shardSet lists the shards that own slots, from a time since keeping began.
type shardSet struct {
	since time.Duration
	ids   []uint32
}

// mostShardSets bounds the changes that a file's header lists.
const mostShardSets = 32

// group is what a node knows of one, whether it leads it or not.
type group struct {
	moments   moments
	leader    *leader          // nil: this node doesn't lead it
	retire    func()           // has the leader send what is left, and end
	committed uint64           // at the last look
	position  archive.Position // of this node's last leader
	ended     chan struct{}    // closed when leader has ended
}

// trouble is what a leader can't do.
type trouble struct {
	group uint32
	kind  work
}

// work is a task that can fail.
type work int

const (
	entries work = iota
	base
	checking      // for all groups
	checkpointing // for all groups
)

// far is how far leaders have come that have ended in this process. Safe for concurrent use.
type far struct {
	mu sync.Mutex
	by map[farKey]progress
}

type farKey struct {
	shown string // the place
	group uint32
	term  uint64
}

func (f *far) get(k farKey) progress {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.by[k]
}

func (f *far) note(k farKey, p progress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for old := range f.by { // leaders of earlier terms never come back
		if old.group == k.group && old.term < k.term {
			delete(f.by, old)
		}
	}
	if f.by == nil {
		f.by = map[farKey]progress{}
	}
	f.by[k] = p
}

func newKeeping(o Options, h habits, target *Target, far *far) *keeping {
	ctx, cancel := context.WithCancel(context.Background())
	n := &keeping{o: o, habits: h, t: target, far: far, began: time.Now(), ctx: ctx, cancel: cancel, stop: make(chan struct{}), done: make(chan struct{}),
		uploads: make(chan struct{}, together), bases: make(chan struct{}, 1), groups: map[uint32]*group{}, troubles: map[trouble]error{},
		reported: map[string][]archive.Position{}, silentSince: map[uint32]int64{}}
	n.finish = sync.OnceFunc(func() {
		close(n.stop)
		time.AfterFunc(2*farewell, cancel)
	})
	return n
}

// run works until ctx ends or stop closes, once what was before has ended.
func (n *keeping) run(before <-chan struct{}) {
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
		n.look()
		running = retry.SleepOrStop(n.ctx, n.stop, n.habits.look)
	}
	endWatching()
	n.look() // the last restore point, which is the same for all shards
	n.await()
	writer.Wait()
	if n.ctx.Err() == nil {
		n.writeLastCheckpoint(n.ctx)
	}
}

// leaders returns those that work at present.
func (n *keeping) leaders() (all []*leader) {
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
func (n *keeping) header(name string, begun time.Time) archive.Header {
	server, _ := n.o.Server()
	server.Format = archive.Format
	h := archive.Header{Name: name, About: server.About}
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, s := range n.shardSets {
		if last := i+1 == len(n.shardSets); last || n.shardSets[i+1].since > begun.Sub(n.began)-longestPause {
			since, _ := n.unixMilli(s.since)
			h.Shards = append(h.Shards, archive.ShardSet{Since: since, IDs: s.ids})
		}
	}
	return h
}

// noteShards records a change in the shards that own slots. The caller holds mu.
func (n *keeping) noteShards(now time.Duration) {
	primaries := n.o.Shards().Primaries
	if last := len(n.shardSets) - 1; last >= 0 && len(n.shardSets[last].ids) == len(primaries) &&
		!slices.ContainsFunc(n.shardSets[last].ids, func(id uint32) bool { _, owns := primaries[id]; return !owns }) {
		return
	}
	if len(primaries) > 0 {
		n.shardSets = append(n.shardSets[max(0, len(n.shardSets)+1-mostShardSets):], shardSet{now, slices.Sorted(maps.Keys(primaries))})
	}
	maps.DeleteFunc(n.silentSince, func(id uint32, _ int64) bool { _, owns := primaries[id]; return !owns })
}

// await has the leaders send what is left, and waits for them.
func (n *keeping) await() {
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

// look notes how far the groups are, and begins and ends leaders.
func (n *keeping) look() {
	n.mu.Lock()
	defer n.mu.Unlock()
	all, here := n.o.Groups(), map[uint32]bool{}
	began, committed := time.Since(n.began), make([]uint64, len(all))
	for i, r := range all {
		committed[i] = r.Committed()
	}
	n.o.At(n.began) // so it is known when it is needed
	now := time.Since(n.began)
	clear := now-began < lookEvery // else this process was held up between the two
	n.noteShards(now)
	for i, r := range all {
		here[r.ID()] = true
		g := n.groups[r.ID()]
		if g == nil {
			g = &group{}
			n.groups[r.ID()] = g
		}
		term := r.Serving()
		if clear {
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
			if clear {
				g.leader.state.observe(moment{now, committed[i]})
			}
		}
		if n.ended(g) && term != 0 {
			n.lead(g, r, term)
		}
	}
	for id, g := range n.groups {
		if !here[id] {
			if g.retire != nil {
				g.retire()
			}
			if n.ended(g) {
				delete(n.groups, id)
			}
		}
	}
}

// ended reports whether nobody writes entries of a group.
func (n *keeping) ended(g *group) bool {
	if g.leader == nil {
		return true
	}
	select {
	case <-g.ended:
		if p, ok := n.positionOf(g.leader); ok {
			g.position = p
		}
		delete(n.troubles, trouble{g.leader.g.ID(), entries})
		delete(n.troubles, trouble{g.leader.g.ID(), base})
		g.leader = nil
		return true
	default:
		return false
	}
}

// lead begins to write the entries of a group, and its bases.
func (n *keeping) lead(g *group, r Group, term uint64) {
	self := archive.File{Group: r.ID(), Node: shortID(n.o.Node()), Term: term, Encrypted: len(n.t.Recipients) > 0}.WithKey(n.t.Key)
	key := farKey{n.t.Shown, r.ID(), term}
	l := &leader{o: &n.o, keeping: n.began, t: n.t, g: r, term: term, moments: &g.moments, uploads: n.uploads, log: n.o.Log, habits: n.habits, before: n.far.get(key), header: n.header,
		bases: bases{t: n.t, g: r, self: self, exists: n.o.Exists, turn: n.bases, log: n.o.Log, look: n.habits.base, header: n.header}}
	l.state.began = time.Since(n.began)
	ctx, cancel := context.WithCancel(n.ctx)
	ended, stop := make(chan struct{}), make(chan struct{})
	g.leader, g.ended = l, ended
	g.retire = sync.OnceFunc(func() {
		close(stop)
		time.AfterFunc(farewell, cancel)
	})
	var both sync.WaitGroup
	// Owned by keeping, which waits for ended. Both stop with ctx; entries also when stop closes, and bases after them.
	both.Go(func() { l.bases.run(ctx, func(err error) { n.note(trouble{r.ID(), base}, err) }) })
	go func() {
		l.run(ctx, stop, func(err error) { n.note(trouble{r.ID(), entries}, err) })
		cancel()
		both.Wait()
		if p := l.state.progress(); p.next != 0 {
			n.far.note(key, p)
		}
		close(ended)
	}()
}

// shortID returns the part of a node's ID that names of files have. In one term of a group there is one leader.
func shortID(node string) string { return node[:min(len(node), 8)] }

// note notes how an attempt has ended. That something can't be written is logged once, and when it can again.
func (n *keeping) note(of trouble, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	before := len(n.troubles)
	if err != nil {
		n.troubles[of] = err
	} else {
		delete(n.troubles, of)
	}
	switch {
	case before == 0 && err != nil:
		n.o.Log.Warn("cannot write to the log archive: retrying; new entries will be sent later if they are still in the Raft log",
			"place", n.t.Shown, "reason", err)
	case before > 0 && len(n.troubles) == 0:
		n.o.Log.Info("the log archive is writable again", "place", n.t.Shown)
	}
}
