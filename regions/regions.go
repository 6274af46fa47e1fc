package regions

import (
	"context"
	"crypto/tls"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// This file assembles multi-region replication and runs its background tasks. Each region is a
// separate server with its own Raft groups, and fetches the others' writes asynchronously. The
// membership records which regions take part and which of them may write. Regions exchange it in
// heartbeats.

// Server gives access to the local server, of which this node is a part. Safe for concurrent use.
type Server interface {
	// Groups returns the interface through which sessions use all shards. It returns nil while they
	// are unavailable, and in cluster mode.
	Groups() transport.Group
	// First returns this node's replica of the first shard, which stores the membership, or nil.
	First() *store.Group
	// Replicas returns all of this node's shard replicas.
	Replicas() map[uint32]*store.Group
	// Addresses returns the client addresses of the nodes.
	Addresses() []string
	// Recovered identifies the server's last recovery from a minority of its nodes, or returns ""
	// if there was none. The second result is false while that is still unknown.
	Recovered() (string, bool)
	// Dump writes an RDB file with the data.
	Dump(w io.Writer) error
	// Level returns the feature level that all nodes have.
	Level() rules.Level
}

// Clients gives access to this node's client-facing server. Safe for concurrent use.
type Clients interface {
	// Anonymous reports whether the client with an ID has not authenticated.
	Anonymous(client int64) bool
	// Protected reports whether clients must authenticate before they can write.
	Protected() bool
	// AskNodes sends a request to Regions.AnswerNode of the region's other nodes, and returns the
	// answers that arrive in time.
	AskNodes(request []byte) (answers [][]byte)
}

// Options holds the dependencies of Regions.
type Options struct {
	Server  Server
	Clients Clients
	Config  *config.Config
	TLS     func() *tls.Config            // For links to other regions. It returns nil without TLS.
	Deliver func(channel, payload []byte) // Publishes another region's message on all nodes.
	Logger  hclog.Logger

	// CaptureHead runs CHANGES HEAD in this region. The text of an error is the reply. secondary
	// means that it has failed because this is not the primary region.
	CaptureHead func(ctx context.Context, db int, name string) (id string, secondary bool, err error)
	// Serves, if set, returns an error unless this node can reach a primary in its own region.
	Serves func(context.Context) error
}

// Regions is this node's part of multi-region replication. It also exists while the database has no
// regions.
type Regions struct {
	opt        Options
	membership *membershipStore
	links      *links
	heartbeats *heartbeater
	sessions   *sessions
	messages   messages
	dropped    droppedDeltas
	ends       logEnds
	// started has the version vectors from when this node started, if it could not reach the other
	// regions then. They serve to count the writes that only this region has (only_here.go).
	started atomic.Pointer[startingPoint]

	ctx  context.Context // ends with Close
	stop context.CancelFunc
	wg   sync.WaitGroup
}

// New returns a Regions whose background tasks do not run until Begin is called.
func New(o Options) *Regions {
	r := &Regions{opt: o, membership: newMembershipStore(o.Server, o.Logger)}
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.links = newLinks(o)
	r.heartbeats = newHeartbeater(o, r.membership, r.links)
	r.sessions = &sessions{opt: o, membership: r.membership, startup: r.heartbeats.startup, forwarder: newForwarder(r.ctx, r.membership, r.links, r.heartbeats)}
	r.sessions.forwarder.clients = o.Clients
	return r
}

// Begin starts the background tasks.
func (r *Regions) Begin() {
	r.wg.Go(r.run) // Owned by Regions. Ends with Close, which waits.
}

// Close stops the background tasks, and interrupts commands that were forwarded to other regions.
func (r *Regions) Close() {
	r.stop()
	r.wg.Wait()
	r.links.close()
}

// The polling intervals of run: around a membership change, with regions, and without regions. They
// also serve as retry delays.
const (
	pollFast   = 20 * time.Millisecond
	pollNormal = 200 * time.Millisecond
	pollSlow   = time.Second
)

// run keeps the background tasks in line with the membership and this node's roles. These include
// heartbeats, replication into the shards of which it is the primary, and the region's role
// changes.
func (r *Regions) run() {
	var tasks tasks
	defer tasks.keep(r.ctx, nil)
	for {
		r.membership.refreshIfNoReplica(r.opt.Config.Current().Region.Secret != "")
		s, wanted := r.membership.now(), map[any]func(context.Context){}
		r.heartbeats.tasks(s, wanted)
		r.links.checkTasks(s, wanted)
		r.startupTask(wanted)
		r.messageTasks(s, wanted)
		r.pendingTask(s, wanted)
		r.fetchTasks(s, wanted)
		r.roleTasks(s, wanted)
		tasks.keep(r.ctx, wanted)
		every := pollSlow
		switch {
		case s.hasRegions() && !s.Out && (!s.Ready || time.Since(s.heard) < time.Second):
			every = pollFast
		case s.hasRegions():
			every = pollNormal
		}
		select {
		case <-r.ctx.Done():
			return
		case <-r.membership.changed:
		case <-ticks.After(every):
		}
	}
}

// tasks is a set of goroutines. The key of each contains everything that it depends on, so a change
// cancels the goroutine and starts a new one.
type tasks struct {
	running map[any]context.CancelFunc
	wg      sync.WaitGroup
}

// keep starts the wanted tasks that are new, and cancels those no longer wanted. If wanted is nil,
// it also waits for all tasks to return.
func (t *tasks) keep(ctx context.Context, wanted map[any]func(context.Context)) {
	for name, cancel := range t.running {
		if wanted[name] == nil {
			cancel()
			delete(t.running, name)
		}
	}
	for name, run := range wanted {
		if t.running[name] != nil {
			continue
		}
		if t.running == nil {
			t.running = map[any]context.CancelFunc{}
		}
		its, cancel := context.WithCancel(ctx)
		t.running[name] = cancel
		t.wg.Go(func() { run(its) }) // Ends with its context; waited for below.
	}
	if wanted == nil {
		t.wg.Wait()
	}
}

// backoff returns the retry delays of this package, which grow by half with each attempt.
func backoff(first, longest time.Duration) retry.Backoff {
	return retry.Backoff{Min: first, Max: longest, Factor: 1.5}
}
