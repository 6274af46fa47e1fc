package core

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// Loading is what a start still has to read.
type Loading struct {
	n *Core
	loads
	openErr error         // why; to be read once opened is closed
	opened  chan struct{} // closed when the files are open, or could not be opened
}

// NewLoading returns the Loading of a node.
func NewLoading(n *Core) Loading {
	return Loading{n: n, opened: make(chan struct{})}
}

// A node that starts loads: it reads its log, restores snapshots, and applies what
// the log has behind them. In plain mode it loads until it serves. In a
// cluster it loads until its replicas are open and while one of them loads, and not while
// it waits for others, to form the cluster or to say what is committed: that is -CLUSTERDOWN. Keys of groups that other
// nodes lead are redirected meanwhile.
//
// A follower that gets a snapshot drops its state before it reads the new one: with both it would need twice the memory, and
// only READONLY sessions notice. DEBUG RELOAD does likewise, but with NOSAVE there are two states, as the file must be known to be
// good before anything changes.

// loads is what a node is loading.
type loads struct {
	n atomic.Int32 // things under way

	mu     sync.Mutex
	since  time.Time                 // when the first of them began
	busy   map[uint32]bool           // groups under way; startUp stands for the node
	groups map[uint32]*store.Loading // of all groups since loading began
	fresh  map[uint32]bool           // groups that have come to a node which serves: clients don't wait for those
}

// IgnoreLoad has a group not count.
func (l *loads) IgnoreLoad(group uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fresh == nil {
		l.fresh = map[uint32]bool{}
	}
	l.fresh[group] = true
}

// StartupLoad is the number of no group: it stands for the opening of the node's files.
const StartupLoad = ^uint32(0)

// BeginLoad notes that something is under way.
func (l *loads) BeginLoad(what uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.busy[what] || l.fresh[what] {
		return
	}
	if len(l.busy) == 0 {
		l.since, l.busy, l.groups = time.Now(), map[uint32]bool{}, map[uint32]*store.Loading{}
	}
	l.busy[what] = true
	l.n.Store(int32(len(l.busy)))
}

// TrackLoad adds the progress of a group that is under way.
func (l *loads) TrackLoad(group uint32, p *store.Loading) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fresh[group] {
		return
	}
	l.groups[group] = p
}

// EndLoad notes that something isn't under way any more.
func (l *loads) EndLoad(what uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.busy, what)
	l.n.Store(int32(len(l.busy)))
}

// IsLoading reports whether a group is under way.
func (l *loads) IsLoading(group uint32) bool {
	if l.n.Load() == 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.busy[group]
}

// Loading reports whether this node is loading.
func (su *Loading) Loading() bool { return su.loads.n.Load() > 0 }

// IsOpen reports whether the files are open, or couldn't be opened.
func (su *Loading) IsOpen() bool {
	select {
	case <-su.opened:
		return true
	default:
		return false
	}
}

// How long clients wait at the most until a node answers them although it doesn't serve yet: longer if it is alone and
// has little to load, which is done soon unless the machine is busy. redis-server doesn't answer either while it loads little.
const (
	loadingTimeout   = time.Second
	smallLoadTimeout = 10 * time.Second
	littleData       = 16 << 20 // bytes
)

// AwaitClients returns when clients may be served: those that come before are queued by the system. Who waits for
// the first PONG of an empty server writes next, and is to hear neither LOADING nor CLUSTERDOWN. A node that
// returns to its cluster first learns where to send clients: many client libraries give up after a few LOADING.
func (su *Loading) AwaitClients(ctx context.Context) {
	for began := time.Now(); !su.answersAll(); {
		patience := loadingTimeout
		if su.alone() && su.Progress().Total < littleData {
			patience = smallLoadTimeout
		}
		if time.Since(began) > patience || !su.alone() && su.outside() {
			return
		}
		if !retry.Sleep(ctx, 2*time.Millisecond) {
			return
		}
	}
}

// outside reports whether this node belongs to no cluster yet: others may be long in coming.
func (su *Loading) outside() bool {
	return su.n.CurrentCluster() == ""
}

// alone reports whether this node belongs to nobody else, as far as it knows.
func (su *Loading) alone() bool {
	return !su.n.Clustered() || len(su.n.Options.InitialNodes) == 1 && su.n.Options.InitialNodes[0] == su.n.Options.Self && len(su.n.Map().Nodes) <= 1
}

// answersAll reports whether this node serves all slots or knows who does, or never will: its files can't be opened.
func (su *Loading) answersAll() bool {
	if su.IsOpen() && su.openErr != nil || su.n.Refusal() != "" {
		return true
	}
	if !su.n.Clustered() || su.alone() && su.Loading() {
		return !su.Loading()
	}
	groups, here := su.n.Map().Groups, su.n.Groups()
	for id, mg := range groups {
		if g := here[id]; (g == nil || g.Serving() == 0) && (mg.Leader == "" || mg.Leader == su.n.ID()) {
			return false
		}
	}
	return len(groups) > 0
}

// LoadingFiles reports whether this node is loading a file, not its log.
func (su *Loading) LoadingFiles() bool { return su.Loading() && su.Progress().From != store.FromLog }

// LoadingSlot reports whether this node has a replica of the slot's group that is
// loading, or gets another state from its leader.
func (su *Loading) LoadingSlot(slot int) bool {
	if !su.n.Clustered() {
		return su.Loading()
	}
	id := su.n.Map().Slots[slot]
	if su.loads.IsLoading(id) || id == ControlGroup && su.loads.IsLoading(StartupLoad) { // no map yet
		return true
	}
	g := su.n.Groups()[id]
	return g != nil && g.Startup.Absent()
}

// Progress is how far a node has got with loading.
type Progress struct {
	Since       time.Time
	From        store.Source // what is read, of the group that is furthest behind
	Done, Total int64        // bytes, of files and of the log behind them
	Keys        int64
	UsedMemory  int64 // what the server that wrote the RDB file had in use
}

// Progress returns how far the node has got with loading.
func (su *Loading) Progress() Progress { return su.loads.progress() }

func (l *loads) progress() (p Progress) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.Since, p.From = l.since, store.FromLog
	for _, g := range l.groups {
		from, done, total := g.Progress()
		p.From = min(p.From, from)
		p.Done += done
		p.Total += total
		p.Keys += g.Keys.Load()
		p.UsedMemory += g.UsedMemory.Load()
	}
	if len(l.groups) == 0 {
		p.From = store.FromNothing
	}
	return p
}

// ReportProgress writes to the log how far the node is: nothing if it is through at
// once, and a line a second at the most.
func (su *Loading) ReportProgress() {
	t := time.NewTicker(time.Second)
	defer t.Stop()
	var last Progress
	reported := time.Now()
	for {
		select {
		case <-su.n.Stop:
			return
		case <-t.C:
		}
		if !su.Loading() {
			if last.Total > 0 {
				su.n.Log.Info("loaded", "took", time.Since(last.Since).Round(time.Millisecond))
			}
			last = Progress{}
			if su.started() {
				return
			}
			continue
		}
		p := su.Progress()
		if p.From == store.FromNothing && su.IsOpen() {
			continue // it waits for others, which the log has from outage
		}
		percent := 0.0
		if p.Total > 0 {
			percent = 100 * float64(p.Done) / float64(p.Total)
		}
		rate := float64(p.Done-last.Done) / 1e6 / time.Since(reported).Seconds()
		if p.From != last.From {
			rate = float64(p.Done) / 1e6 / time.Since(p.Since).Seconds()
		}
		su.n.Log.Info("loading", "from", p.From.String(), "percent", int(percent), "keys", p.Keys, "MB/s", int(rate))
		last, reported = p, time.Now()
	}
}

// started reports whether there is nothing left that a start could have to load.
func (su *Loading) started() bool {
	if !su.IsOpen() {
		return false
	}
	groups := su.n.Groups()
	for id := range su.n.Identity().Groups {
		g := groups[id]
		if id == ControlGroup || su.n.IsWitness() { // which loads nothing
			continue
		}
		if g == nil {
			return false
		}
		if _, through := g.Startup.Replaying(); !through && su.n.Clustered() {
			return false
		}
	}
	return true
}

// replayTimeout is how long a replica that was opened counts as loading although no leader
// has said yet how far its log is committed: about the time of an election.
const replayTimeout = 2 * time.Second

// AwaitReplicas waits until the replicas that this node has are being opened, which the
// map, once it is known, has done; but not for others to send it the map.
func (su *Loading) AwaitReplicas() {
	for opened := time.Now(); time.Since(opened) < replayTimeout && !su.reopened(); {
		if !su.n.Sleep(context.Background(), replayPoll) {
			return
		}
	}
}

// reopened reports whether all replicas that this node has are open, or being opened.
func (su *Loading) reopened() bool {
	groups := su.n.Groups()
	for id := range su.n.Identity().Groups {
		if id != ControlGroup && !su.n.IsWitness() && groups[id] == nil && !su.loads.IsLoading(id) {
			return false
		}
	}
	return true
}

// replayPoll is the pause between two looks at how far a log was applied.
const replayPoll = 10 * time.Millisecond

// AwaitReplay watches the log of a replica that was just opened being applied.
func (su *Loading) AwaitReplay(group uint32, g *store.Group) {
	defer su.loads.EndLoad(group)
	for opened := time.Now(); ; {
		underWay, through := g.Startup.Replaying()
		switch {
		case through:
			return
		case underWay || time.Since(opened) < replayTimeout:
			su.loads.BeginLoad(group)
			su.loads.TrackLoad(group, g.Startup.Loading())
		default:
			su.loads.EndLoad(group)
		}
		if !su.n.Sleep(context.Background(), replayPoll) {
			return
		}
	}
}

// AwaitFiles waits until the node's files are open, and returns why they couldn't be, or errStopping.
func (su *Loading) AwaitFiles() error {
	select {
	case <-su.opened:
		return su.openErr
	case <-su.n.Stop:
		return ErrStopping
	}
}

// FinishOpening publishes the result of opening the node's files. It must be called exactly once.
func (su *Loading) FinishOpening(err error) {
	su.openErr = err
	close(su.opened)
}

// AwaitOpened waits for the result of opening the node's files. It returns false if ctx ends first.
func (su *Loading) AwaitOpened(ctx context.Context) (bool, error) {
	select {
	case <-su.opened:
		return true, su.openErr
	case <-ctx.Done():
		if !su.IsOpen() { // both may be so, and clients have been served if it is
			return false, nil
		}
		return true, su.openErr
	}
}
