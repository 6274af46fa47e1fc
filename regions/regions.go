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

// Server is what regions need of the server that this node is a part of. Safe for concurrent use.
type Server interface {
	// Groups returns all groups as sessions use them; nil while they can't be used, and in cluster mode.
	Groups() transport.Group
	// First returns this node's replica of the first group, or nil.
	First() *store.Group
	// Replicas returns those of all groups.
	Replicas() map[uint32]*store.Group
	// Addresses returns where clients reach the nodes.
	Addresses() []string
	// Recovered names the last time that the server was recovered from fewer nodes than a majority; "": never. False: that isn't known yet.
	Recovered() (string, bool)
	// Dump writes an RDB file with the data.
	Dump(w io.Writer) error
	// Level returns the feature level that all nodes have.
	Level() rules.Level
}

// Clients is what regions need of this node's server for clients. Safe for concurrent use.
type Clients interface {
	// Anonymous reports whether the client with an ID has not authenticated.
	Anonymous(client int64) bool
	// Protected reports whether clients must authenticate before they can write.
	Protected() bool
	// AskNodes sends a request to Regions.AnswerNode of the region's other nodes, and returns the
	// answers that arrive in time.
	AskNodes(request []byte) (answers [][]byte)
}

// Options are what Regions needs.
type Options struct {
	Server  Server
	Clients Clients
	Config  *config.Config
	TLS     func() *tls.Config            // for links with other regions; it returns nil for none
	Deliver func(channel, payload []byte) // a message of another region, to the subscribers of all nodes
	Logger  hclog.Logger

	// CaptureHead runs CHANGES HEAD in this region. The text of an error is the reply. secondary
	// means that it has failed because this is not the primary region.
	CaptureHead func(ctx context.Context, db int, name string) (id string, secondary bool, err error)
	// Serves, if set, returns an error unless this node can reach a primary in its own region.
	Serves func(context.Context) error
}

// Regions is this node's part in a database with several regions, or one that may get them.
type Regions struct {
	opt      Options
	ledger   *ledger
	links    *links
	greeter  *greeter
	sessions *sessions
	messages messages
	dropped  droppedPieces
	ends     logEnds
	started  atomic.Pointer[startingPoint] // nil: the other regions answered when this node started

	ctx  context.Context // ends with Close
	stop context.CancelFunc
	wg   sync.WaitGroup
}

// New returns one that does nothing by itself before Begin.
func New(o Options) *Regions {
	r := &Regions{opt: o, ledger: newLedger(o.Server, o.Logger)}
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.links = newLinks(o)
	r.greeter = newGreeter(o, r.ledger, r.links)
	r.sessions = &sessions{opt: o, ledger: r.ledger, waking: r.greeter.waking, home: newThrough(r.ctx, r.ledger, r.links, r.greeter)}
	r.sessions.home.clients = o.Clients
	return r
}

// Begin has the node look after its regions.
func (r *Regions) Begin() {
	r.wg.Go(r.run) // Owned by Regions. Ends with Close, which waits.
}

// Close ends that, and what clients wait for at the home.
func (r *Regions) Close() {
	r.stop()
	r.wg.Wait()
	r.links.close()
}

// How often the loop looks: while something is about to change, with regions, and without.
const (
	lookSoon   = 20 * time.Millisecond
	lookOften  = 200 * time.Millisecond
	lookRarely = time.Second
)

// run keeps going what the roster asks of this node: greetings, fetching for the groups that it leads, and, at the first group's leader, the region's own
// affairs.
func (r *Regions) run() {
	var tasks tasks
	defer tasks.keep(r.ctx, nil)
	for {
		r.ledger.refreshIfBlind(r.opt.Config.Current().Region.Secret != "")
		s, wanted := r.ledger.now(), map[any]func(context.Context){}
		r.greeter.tasks(s, wanted)
		r.links.checkTasks(s, wanted)
		r.wakeTask(wanted)
		r.messageTasks(s, wanted)
		r.pendingTask(s, wanted)
		r.fetchTasks(s, wanted)
		r.ownTasks(s, wanted)
		tasks.keep(r.ctx, wanted)
		every := lookRarely
		switch {
		case s.has() && !s.Out && (!s.Ready || time.Since(s.heard) < time.Second):
			every = lookSoon
		case s.has():
			every = lookOften
		}
		select {
		case <-r.ctx.Done():
			return
		case <-r.ledger.changed:
		case <-ticks.After(every):
		}
	}
}

// tasks are goroutines, each named by all that it depends on: when any of that changes it is ended, and another one begins.
type tasks struct {
	running map[any]context.CancelFunc
	wg      sync.WaitGroup
}

// keep has those run that are wanted, and no others. With nil it waits for their end.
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
