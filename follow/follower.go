// Package follow replicates an external Redis-compatible server into a shard. A [Follower] fetches
// that server's RDB file and then its replication stream, and writes both through the shard's log.
//
// Only the shard's primary connects to the external server. The replication offset is part of the
// shard's replicated state, so a new primary resumes at the same position. The RDB file is stored
// on disk and read through once before any existing data is dropped. A log entry can hold many
// commands of the stream, but never ends inside a transaction.
//
// The package also contains [RequestJoin], by which a node asks to join another Quorate server over
// that server's client port.
package follow

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// Options configure a Follower.
type Options struct {
	// Group returns the group; nil while there is none.
	Group func() *store.Group
	// Access returns what the other server gets to know. It is asked for each connection.
	Access func() Access
	// Join has this server join the one at an address, "host:port", if that one takes in other nodes; else the error wraps
	// ErrNotOurs, and it is followed by its stream. nil: all are.
	Join      func(ctx context.Context, addr string) error
	RunID     string // of this server
	Databases int
	Names     command.Names // by which clients call commands here
	Dir       string        // for the file and what waits; it exists
	// Publish hands a message of the stream to subscribers.
	Publish func(shard bool, channel, payload []byte)
	Logger  hclog.Logger
	// SkipUnsupported reports whether a full synchronization may omit what this server cannot
	// load. Nil means that it may not.
	SkipUnsupported func() bool
}

// Access is how this server gets into another one, and how it presents itself.
type Access struct {
	User, Password string
	TLS            *tls.Config // nil: without
	Port           int         // of this server's clients
	IP             string      // "": the one that the connection comes from
	Timeout        time.Duration
}

// Follower follows whom the group's state names, while this node leads. Safe for concurrent use.
type Follower struct {
	o      Options
	log    hclog.Logger
	cancel context.CancelFunc
	done   chan struct{}

	mu     sync.Mutex
	status Status
	moved  time.Time     // when the group's place was last seen to change
	place  fsm.Following // then
}

// New returns a follower at work. Close ends it.
func New(o Options) *Follower {
	ctx, cancel := context.WithCancel(context.Background())
	f := &Follower{o: o, log: o.Logger, cancel: cancel, done: make(chan struct{})}
	f.status.State, f.status.Down = Connect, time.Now()
	// Owned by the Follower. Stops with ctx; Close waits.
	go f.run(ctx)
	return f
}

// Close ends the connection and waits.
func (f *Follower) Close() {
	f.cancel()
	<-f.done
}

const (
	lookEvery    = 50 * time.Millisecond // while there is somebody to follow: whether still the same
	firstPause   = 100 * time.Millisecond
	longestPause = 5 * time.Second
	longestAway  = 10 * time.Second // without the lead while the whole state comes: to begin it anew may take minutes
	uselessPause = time.Minute      // after a file that can't be used: each costs the other server a process and its memory
)

// run follows whenever there is somebody to follow. What its log has in common with Redis's has the same words, as scripts look
// for them.
func (f *Follower) run(ctx context.Context) {
	defer close(f.done)
	backoff := retry.Backoff{Min: firstPause, Max: longestPause}
	last := ""
	for ctx.Err() == nil {
		g := f.o.Group()
		var at *fsm.Following
		if g != nil {
			at = g.Startup.Following()
			f.look(at)
		}
		if at == nil {
			backoff.Reset()
			last = ""
			f.await(ctx, g)
			continue
		}
		if g.Serving() == 0 {
			backoff.Reset()
			last = ""
			retry.Sleep(ctx, lookEvery)
			continue
		}
		if last == "" {
			f.log.Info("Connecting to MASTER " + address(at))
		}
		began, skipped := time.Now(), f.skipsUnsupported()
		err := f.follow(ctx, g, at)
		if ctx.Err() != nil || g.Serving() == 0 || !same(g.Startup.Following(), at) {
			f.update(func(s *Status) { *s = Status{State: Connect, Down: time.Now()} })
			continue
		}
		if time.Since(began) > longestPause {
			backoff.Reset()
		}
		text := err.Error()
		f.update(func(s *Status) {
			if s.State == Connected {
				f.log.Warn("Connection with master lost.", "server", address(at))
			}
			if s.State == Connected || s.Down.IsZero() {
				s.Down = time.Now()
			}
			s.State, s.Error = Connect, text
			s.Links++
		})
		if text != last {
			f.log.Warn("cannot connect to the primary; retrying", "server", address(at), "reason", text)
		}
		last = text
		wait := backoff.Next()
		if errors.Is(err, errUseless) {
			wait = uselessPause
		}
		now := g.Startup.Following()
		for until := time.Now().Add(wait); ctx.Err() == nil && time.Now().Before(until) && g.Startup.Following() == now; {
			if !skipped && f.skipsUnsupported() {
				break
			}
			retry.Sleep(ctx, min(lookEvery, time.Until(until)))
		}
	}
}

// await waits until the group begins to follow somebody, or the node may have another replica of it.
func (f *Follower) await(ctx context.Context, g *store.Group) {
	var follows <-chan struct{}
	if g != nil {
		follows = g.Startup.Follows()
	}
	select {
	case <-ctx.Done():
	case <-follows:
	case <-ticks.After(time.Second):
	}
}

// same reports whether both follow the same server.
func same(a, b *fsm.Following) bool {
	return a != nil && b != nil && a.Host == b.Host && a.Port == b.Port
}

// errUseless is returned for a file that was refused when it was complete.
var errUseless = errors.New("cannot use the primary's RDB file; this server's data is unchanged")

var errEnded = errors.New("the connection is no longer needed")

// follow connects and goes on until something fails, or this node isn't to follow that server any more.
func (f *Follower) follow(ctx context.Context, g *store.Group, at *fsm.Following) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	var whole atomic.Bool
	// Owned by follow, which waits. Stops with ctx.
	wg.Go(func() {
		for led := time.Now(); ctx.Err() == nil; retry.Sleep(ctx, lookEvery) {
			leads := g.Serving() != 0
			if leads {
				led = time.Now()
			}
			if !same(g.Startup.Following(), at) || !leads && !(whole.Load() && time.Since(led) < longestAway) {
				cancel()
			}
		}
	})
	if f.o.Join != nil && at.ID == "" { // there is nothing of its stream yet
		if err := f.o.Join(ctx, address(at)); !errors.Is(err, ErrNotOurs) {
			return cmp.Or(err, errEnded)
		}
	}
	if at.ID == "" {
		if err := f.Probe(at.Host, at.Port, f.o.RunID); err != nil { // nobody has asked yet if the configuration names it
			return err
		}
	}
	l, err := f.dial(ctx, at)
	if err != nil {
		return err
	}
	defer l.close()
	defer context.AfterFunc(ctx, l.close)()
	// A state that was left half-way, or by a former leader, is what it is once this node has confirmed that it leads.
	if err := g.Confirm(); err != nil {
		return err
	}
	now := g.Startup.Following()
	if !same(now, at) {
		return errEnded
	}
	s := &session{f: f, g: g, link: l, at: *now, whole: &whole}
	s.sourceLevel = sync.OnceValues(func() (rules.Level, error) { return f.readLevel(ctx, address(at)) })
	s.seriesDefaults = sync.OnceValues(func() (seriesDefaults, error) { return f.readSeriesDefaults(ctx, address(at)) })
	err = s.run(ctx, &wg)
	if ctx.Err() != nil && err == nil {
		err = errEnded
	}
	return err
}
