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
	// Group returns this node's replica of the shard, or nil if it has none.
	Group func() *store.Group
	// Access returns the current connection settings. It is called for each connection.
	Access func() Access
	// Join makes this node a member of the Quorate server at addr ("host:port"). If Join is nil or
	// its error wraps ErrNotOurs, the Follower uses Redis replication instead.
	Join      func(ctx context.Context, addr string) error
	RunID     string // of this server
	Databases int
	Names     command.Names // the command names that this server's clients use
	Dir       string        // an existing directory for the RDB file and the spool
	// Publish delivers a replicated Pub/Sub message to local subscribers.
	Publish func(shard bool, channel, payload []byte)
	Logger  hclog.Logger
	// SkipUnsupported reports whether a full synchronization may omit what this server cannot
	// load. Nil means that it may not.
	SkipUnsupported func() bool
}

// Access holds the settings for connecting to another server, and the address announced to it.
type Access struct {
	User, Password string
	TLS            *tls.Config // nil disables TLS
	Port           int         // this server's client port
	IP             string      // "": the connection's source address
	Timeout        time.Duration
}

// Follower replicates the server named in the shard's state (the source) while this node is the
// shard's primary. It is safe for concurrent use.
type Follower struct {
	o      Options
	log    hclog.Logger
	cancel context.CancelFunc
	done   chan struct{}

	mu       sync.Mutex
	status   Status
	moved    time.Time     // when position last changed
	position fsm.Following // the last observed replication position
}

// New starts a Follower, which runs until Close.
func New(o Options) *Follower {
	ctx, cancel := context.WithCancel(context.Background())
	f := &Follower{o: o, log: o.Logger, cancel: cancel, done: make(chan struct{})}
	f.status.State, f.status.Down = Connect, time.Now()
	// Owned by the Follower. Stops with ctx; Close waits.
	go f.run(ctx)
	return f
}

// Close disconnects from the source and waits for the Follower to stop.
func (f *Follower) Close() {
	f.cancel()
	<-f.done
}

const (
	pollEvery  = 50 * time.Millisecond // between checks for a change of source or leadership
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
	// leadershipGrace is how long a full synchronization survives a loss of leadership. Restarting
	// it could take minutes.
	leadershipGrace = 10 * time.Second
	// unusableFileBackoff is the delay after an unusable RDB file. Each attempt costs the source a
	// fork and its memory.
	unusableFileBackoff = time.Minute
)

// run replicates whenever a source is set and this node is the primary, and reconnects with
// backoff. Log messages that Redis also has use its wording, because scripts search for them.
func (f *Follower) run(ctx context.Context) {
	defer close(f.done)
	backoff := retry.Backoff{Min: minBackoff, Max: maxBackoff}
	last := ""
	for ctx.Err() == nil {
		g := f.o.Group()
		var at *fsm.Following
		if g != nil {
			at = g.Startup.Following()
			f.notePosition(at)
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
			retry.Sleep(ctx, pollEvery)
			continue
		}
		if last == "" {
			f.log.Info("Connecting to MASTER " + address(at))
		}
		began, skipped := time.Now(), f.skipsUnsupported()
		err := f.follow(ctx, g, at)
		if ctx.Err() != nil || g.Serving() == 0 || !sameSource(g.Startup.Following(), at) {
			f.update(func(s *Status) { *s = Status{State: Connect, Down: time.Now()} })
			continue
		}
		if time.Since(began) > maxBackoff {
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
		if errors.Is(err, errUnusableFile) {
			wait = unusableFileBackoff
		}
		now := g.Startup.Following()
		for until := time.Now().Add(wait); ctx.Err() == nil && time.Now().Before(until) && g.Startup.Following() == now; {
			if !skipped && f.skipsUnsupported() {
				break
			}
			retry.Sleep(ctx, min(pollEvery, time.Until(until)))
		}
	}
}

// await waits until the shard gets a source. It also returns about once a second, because the
// node's replica may have been replaced.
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

// sameSource reports whether a and b are both set and name the same server.
func sameSource(a, b *fsm.Following) bool {
	return a != nil && b != nil && a.Host == b.Host && a.Port == b.Port
}

// errUnusableFile means that an RDB file was received completely but cannot be loaded.
var errUnusableFile = errors.New("cannot use the primary's RDB file; this server's data is unchanged")

var errEnded = errors.New("the connection is no longer needed")

// follow replicates over one connection, until it fails, the source changes or this node loses
// leadership. It always returns an error.
func (f *Follower) follow(ctx context.Context, g *store.Group, at *fsm.Following) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	var fullSync atomic.Bool
	// Owned by follow, which waits. Stops with ctx.
	wg.Go(func() {
		for led := time.Now(); ctx.Err() == nil; retry.Sleep(ctx, pollEvery) {
			leads := g.Serving() != 0
			if leads {
				led = time.Now()
			}
			if !sameSource(g.Startup.Following(), at) || !leads && !(fullSync.Load() && time.Since(led) < leadershipGrace) {
				cancel()
			}
		}
	})
	if f.o.Join != nil && at.ID == "" { // Nothing has been replicated from this source yet.
		if err := f.o.Join(ctx, address(at)); !errors.Is(err, ErrNotOurs) {
			return cmp.Or(err, errEnded)
		}
		f.update(func(s *Status) { s.Foreign = true })
	}
	if at.ID == "" {
		// A source from the configuration file has not been probed by REPLICAOF.
		if err := f.Probe(at.Host, at.Port, f.o.RunID); err != nil {
			return err
		}
	}
	l, err := f.dial(ctx, at)
	if err != nil {
		return err
	}
	defer l.close()
	defer context.AfterFunc(ctx, l.close)()
	// An earlier session or primary may have left entries in flight. The replication position is
	// reliable only after this node has confirmed its leadership.
	if err := g.Confirm(); err != nil {
		return err
	}
	now := g.Startup.Following()
	if !sameSource(now, at) {
		return errEnded
	}
	s := &session{f: f, g: g, link: l, at: *now, fullSync: &fullSync}
	s.sourceLevel = sync.OnceValues(func() (rules.Level, error) { return f.readLevel(ctx, address(at)) })
	s.seriesDefaults = sync.OnceValues(func() (seriesDefaults, error) { return f.readSeriesDefaults(ctx, address(at)) })
	err = s.run(ctx, &wg)
	if ctx.Err() != nil && err == nil {
		err = errEnded
	}
	return err
}
