package core

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// Loading tracks the progress of loading the node's data.
type Loading struct {
	n *Core
	loads
	openErr error         // Valid once opened is closed.
	opened  chan struct{} // Closed when opening the files has succeeded or failed.
}

// NewLoading returns the Loading of a node.
func NewLoading(n *Core) Loading {
	return Loading{n: n, opened: make(chan struct{})}
}

// At startup, a node reads its log, restores snapshots and replays the remaining entries. A
// standalone node counts as loading until it serves. A clustered node counts as loading until its
// replicas are open, and while any of them loads. Waiting for other nodes, to form the cluster or
// to learn the commit index, is reported as CLUSTERDOWN instead. Keys of shards that other nodes
// lead are redirected in the meantime.
//
// A follower drops its state before it installs a snapshot. Keeping both would double its memory
// use, and only READONLY sessions notice the gap. DEBUG RELOAD does the same, except with NOSAVE,
// where the file must be validated before anything changes.

// loads is the set of loads in progress.
type loads struct {
	n      atomic.Int32 // The size of busy.
	halted sync.Map     // The groups whose replica may not start.

	mu     sync.Mutex
	since  time.Time                 // When the first load began.
	busy   map[uint32]bool           // Groups being loaded, or StartupLoad.
	groups map[uint32]*store.Loading // Progress of all groups since loading began.
	// Groups added to a serving node. Clients do not wait for them.
	fresh map[uint32]bool
}

// IgnoreLoad excludes a group from the node's loading state.
func (l *loads) IgnoreLoad(group uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fresh == nil {
		l.fresh = map[uint32]bool{}
	}
	l.fresh[group] = true
}

// Halt records that a replica may not start until end is called. Nobody waits for it meanwhile.
func (l *loads) Halt(group uint32) (end func()) {
	l.halted.Store(group, true)
	return func() { l.halted.Delete(group) }
}

// anyHalted reports whether some replica may not start.
func (l *loads) anyHalted() bool {
	for range l.halted.Range {
		return true
	}
	return false
}

// StartupLoad is a pseudo group ID that stands for opening the node's files.
const StartupLoad = ^uint32(0)

// BeginLoad records the start of a load.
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

// TrackLoad registers the progress of a group that is being loaded.
func (l *loads) TrackLoad(group uint32, p *store.Loading) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fresh[group] {
		return
	}
	l.groups[group] = p
}

// EndLoad records the end of a load.
func (l *loads) EndLoad(what uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.busy, what)
	l.n.Store(int32(len(l.busy)))
}

// IsLoading reports whether a group is being loaded.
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

// IsOpen reports whether opening the files has succeeded or failed.
func (su *Loading) IsOpen() bool {
	select {
	case <-su.opened:
		return true
	default:
		return false
	}
}

// These timeouts limit how long clients are held back at startup. A single node with little data
// holds them longer, because it finishes soon unless the machine is busy. Redis does not respond
// during a short load either.
const (
	loadingTimeout   = time.Second
	smallLoadTimeout = 10 * time.Second
	littleData       = 16 << 20 // Bytes.
)

// AwaitClients returns when the node should accept clients. The operating system queues earlier
// connections. A client that gets its first PONG from an empty server will write next, and must see
// neither LOADING nor CLUSTERDOWN. A restarting cluster member first learns where to redirect
// clients, because many client libraries give up after a few LOADING errors.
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

// outside reports whether this node belongs to no cluster yet, in which case the wait could be
// long.
func (su *Loading) outside() bool {
	return su.n.CurrentCluster() == ""
}

// Forming reports whether this node still waits for its cluster to form or to admit it. A restarted
// node may have no slot map either, but it is not forming if it has a replica of a shard.
func (su *Loading) Forming() bool {
	if !su.n.Clustered() || su.n.Map().Cluster != "" {
		return false
	}
	for id := range su.n.Identity().Groups {
		if id != ControlGroup {
			return false
		}
	}
	return true
}

// alone reports whether this node knows of no other nodes.
func (su *Loading) alone() bool {
	return !su.n.Clustered() || len(su.n.Options.InitialNodes) == 1 && su.n.Options.InitialNodes[0] == su.n.Options.Self && len(su.n.Map().Nodes) <= 1
}

// answersAll reports whether this node can serve or redirect every slot, or never will because it
// failed to open, has stopped serving, or has a halted replica.
func (su *Loading) answersAll() bool {
	if su.IsOpen() && su.openErr != nil || su.n.Refusal() != "" || su.anyHalted() {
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

// LoadingSlot reports whether the local replica of a slot's shard is loading or installing a
// snapshot.
func (su *Loading) LoadingSlot(slot int) bool {
	if !su.n.Clustered() {
		return su.Loading()
	}
	id := su.n.Map().Slots[slot]
	// There is no slot map yet.
	if su.loads.IsLoading(id) || id == ControlGroup && su.loads.IsLoading(StartupLoad) {
		return true
	}
	g := su.n.Groups()[id]
	return g != nil && g.Startup.Absent()
}

// Progress describes how much a node has loaded.
type Progress struct {
	Since       time.Time
	From        store.Source // The source of the group that is furthest behind.
	Done, Total int64        // Bytes of the files and the log entries after them.
	Keys        int64
	UsedMemory  int64 // Memory use of the server that wrote the RDB file.
}

// Progress returns how much the node has loaded.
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

// ReportProgress logs the loading progress at most once a second. A fast load logs nothing.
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
		if p.From == store.FromNothing && (su.IsOpen() || su.anyHalted()) {
			continue // The node is waiting for peers or for an operator, which is logged elsewhere.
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

// started reports whether startup has nothing left to load.
func (su *Loading) started() bool {
	if !su.IsOpen() {
		return false
	}
	groups := su.n.Groups()
	for id := range su.n.Identity().Groups {
		g := groups[id]
		if id == ControlGroup || su.n.IsWitness() { // These load no data.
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

// replayTimeout is how long an opened replica counts as loading before a leader has told it the
// commit index. It is about the duration of an election.
const replayTimeout = 2 * time.Second

// AwaitReplicas waits until all local replicas are being opened, which happens once the slot map is
// known. It gives up after replayTimeout instead of waiting for peers to send the map.
func (su *Loading) AwaitReplicas() {
	for opened := time.Now(); time.Since(opened) < replayTimeout && !su.reopened(); {
		if !su.n.Sleep(context.Background(), replayPoll) {
			return
		}
	}
}

// reopened reports whether all local replicas are open or being opened.
func (su *Loading) reopened() bool {
	groups := su.n.Groups()
	for id := range su.n.Identity().Groups {
		if id != ControlGroup && !su.n.IsWitness() && groups[id] == nil && !su.loads.IsLoading(id) {
			return false
		}
	}
	return true
}

// replayPoll is the interval between checks of the replay progress.
const replayPoll = 10 * time.Millisecond

// AwaitReplay keeps the loading state up to date until a newly opened replica has replayed its log, or is
// closed, for example because its shard was merged into another.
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
		select {
		case <-time.After(replayPoll):
		case <-g.Closed():
			return
		case <-su.n.Stop:
			return
		}
	}
}

// AwaitFiles waits until the node's files are open. It returns the error from opening them, or
// ErrStopping.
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
		// If both are ready, report the files as open, because clients may have been served.
		if !su.IsOpen() {
			return false, nil
		}
		return true, su.openErr
	}
}
