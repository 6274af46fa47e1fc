package survey

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// A database is available if its servers report a primary for every shard. One survey cannot tell
// an outage from an election or a slow reply, so Unserved repeats it before it answers.
//
// If a manager does not respond, either its machine is down or only the manager is, in which case
// its databases keep running. The system database has a server on every machine, so connecting to
// that server distinguishes the two cases.

const (
	dialTimeout  = 500 * time.Millisecond
	probeTimeout = 2500 * time.Millisecond // CLUSTER STATE may wait twice for a second
	confirmAfter = 3 * time.Second         // outlasts an election
	forgetAfter  = 30 * time.Second        // an older survey may have seen a different failure
)

// accepts reports whether a server accepts a connection.
func accepts(ctx context.Context, address string) bool {
	c, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = c.Close() // only a probe
	}
	return err == nil
}

// serving returns the machines in away whose system database server accepts a connection.
func (o *Surveyor) serving(ctx context.Context, s *state.State, away map[int]time.Duration) map[int]bool {
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int]bool{}
	for id := range away {
		wg.Go(func() { // ends with the dial
			if !accepts(ctx, s.Machines[id].Host(host.SystemPort)) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = true
		})
	}
	wg.Wait()
	return all
}

type requestKey struct{}

// ForRequest returns a context in which calls of Unserved share a survey. Use it for one pass over
// the databases, where waiting for each slow check would otherwise let the next one expire.
func ForRequest(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, new(atomic.Pointer[Survey]))
}

// surveyFor returns the request's survey. If it has none, or renew is set, it gets a recent one.
func (o *Surveyor) surveyFor(ctx context.Context, renew bool) *Survey {
	shared, ok := ctx.Value(requestKey{}).(*atomic.Pointer[Survey])
	if !ok {
		shared = new(atomic.Pointer[Survey])
	}
	if renew || shared.Load() == nil {
		shared.Store(o.get(ctx, true, func() bool { return time.Since(o.finished) < cacheTTL }))
	}
	return shared.Load()
}

// Unserved explains why a database is unavailable, or returns "". If a failure is new, it waits a
// few seconds to see whether it lasts.
func (o *Surveyor) Unserved(ctx context.Context, s *state.State, d *state.Database) string {
	away := slices.ContainsFunc(d.Members, func(m *state.Member) bool { return !o.Machines.Up(m.Machine) })
	if !away && !established(d) {
		return ""
	}
	for again := false; ; again = true {
		now := o.surveyFor(ctx, again)
		if why := now.unserved(d); away && why != "" {
			return why
		}
		c := now.checks[d.ID]
		if c == nil {
			return ""
		}
		if <-c.done; c.since.IsZero() {
			return ""
		}
		if c.confirmed || !retry.Sleep(ctx, cacheTTL) {
			return "the database is unavailable: a shard has no primary that responds"
		}
	}
}

// established reports whether a database's own members are expected to serve it.
func established(d *state.Database) bool {
	return d.Status != state.Pending && d.Status != state.Failed && d.Status != state.Deleting && d.Adoption == nil
}

// A check finds out whether one database is available. It runs in the background, so that a frozen
// server delays only the requests about its own database. The fields are valid once done is closed.
type check struct {
	done      chan struct{}
	ended     time.Time
	since     time.Time // when the database was first found unavailable; zero if it is available
	confirmed bool      // that has lasted longer than an election
}

// current reports whether the check is still running, or ended just before now.
func (c *check) current(now time.Time) bool {
	select {
	case <-c.done:
		return now.Sub(c.ended) < cacheTTL
	default:
		return true
	}
}

// continuesAt reports whether a failure at the time now is likely the one that this check found.
// surveyed is the end of the last survey that used the check, before which no other could start.
func (c *check) continuesAt(now, surveyed time.Time) bool {
	gap := min(now.Sub(c.ended), now.Sub(surveyed))
	return !c.since.IsZero() && (gap < confirmAfter || c.confirmed && gap < forgetAfter)
}

// startChecks gives each database a check. before is the previous survey, or nil.
func (o *Surveyor) startChecks(ctx context.Context, s *state.State, now, before *Survey) {
	now.checks = map[int]*check{}
	for _, id := range s.DatabaseIDs() {
		var last *check
		if before != nil {
			last = before.checks[id]
		}
		switch d := s.Databases[id]; {
		case !established(d):
		case last != nil && last.current(now.began):
			now.checks[id] = last
		default:
			now.checks[id] = o.startCheck(ctx, s, d, now, last)
		}
	}
}

// startCheck checks a database in the background. last is its finished previous check, or nil.
// The caller holds o.mu.
func (o *Surveyor) startCheck(ctx context.Context, s *state.State, d *state.Database, now *Survey, last *check) *check {
	c, surveyed := &check{done: make(chan struct{})}, o.finished
	go func() { // ends with the probes, which have timeouts
		defer close(c.done)
		available := now.available(ctx, s, d) || o.probe(ctx, s, d, now)
		if c.ended = time.Now(); available {
			return
		}
		if c.since = now.began; last != nil && last.continuesAt(now.began, surveyed) {
			c.since = last.since
		}
		until := now.began
		if len(d.Members) == 1 { // no election can have ended while the probe waited
			until = c.ended
		}
		c.confirmed = until.Sub(c.since) >= confirmAfter
	}()
	return c
}

// available reports whether a server knows a primary for every shard. If no server can tell, enough
// servers whose managers are down must accept connections.
func (now *Survey) available(ctx context.Context, s *state.State, d *state.Database) bool {
	leaderless := false
	for _, member := range d.Members {
		switch f := now.metricsOf(d, member); {
		case f == nil:
		case f.Shards == nil: // a follower reports the layout only if a shard has no primary
			if f.Info["master_link_status"] == "up" {
				return true
			}
		case f.Shards.Count() > 0:
			if hasPrimaries(f.Shards) {
				return true
			}
			leaderless = true
		}
	}
	if leaderless {
		return false
	}
	running := 0
	for _, member := range d.Members {
		if now.Serving[member.Machine] && accepts(ctx, s.HostOf(d, member)) {
			running++
		}
	}
	return 2*running >= len(d.Members) // the primary of two members needs no majority
}

// probe asks the servers that reported no layout whether every shard has a primary. A healthy server
// misses the report's shorter timeout while it waits for a frozen peer.
func (o *Surveyor) probe(ctx context.Context, s *state.State, d *state.Database, now *Survey) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var led atomic.Bool
	var wg sync.WaitGroup
	for _, member := range d.Members {
		if f := now.metricsOf(d, member); now.Machines[member.Machine] == nil || f != nil && f.Shards != nil {
			continue
		}
		wg.Go(func() { // ends with ctx
			texts, err := o.Machines.Command(ctx, s, d, member, 0, [][]any{{"CLUSTER", "STATE"}})
			if err != nil {
				return
			}
			if l, err := shards.Parse(texts[0]); err == nil && hasPrimaries(l) {
				led.Store(true)
				cancel()
			}
		})
	}
	wg.Wait()
	return led.Load()
}

// hasPrimaries reports whether there are shards with slots, and each has a primary.
func hasPrimaries(l *shards.Layout) bool {
	for _, g := range l.Groups {
		if len(g.Slots) > 0 && g.Leader == "" {
			return false
		}
	}
	return l.Count() > 0
}

// unserved explains an outage that lost machines account for, or returns "".
func (now *Survey) unserved(d *state.Database) string {
	led := map[string]bool{} // by a shard's slots: whether its primary is up
	for _, one := range now.Shards {
		if one.Database == d.ID {
			led[one.Slots] = led[one.Slots] || one.Leads && one.Up
		}
	}
	all := len(led) > 0 // a member that restarted without a majority knows no shards
	for _, is := range led {
		all = all && is
	}
	var gone []string
	for _, member := range d.Members {
		if now.Machines[member.Machine] == nil && !now.Serving[member.Machine] {
			gone = append(gone, fmt.Sprintf("node %d", member.Machine))
		}
	}
	if all || 2*len(gone) < len(d.Members) { // the primary may be up while its manager is down
		return ""
	}
	return "the database is unavailable until it can reach " + strings.Join(gone, " and ")
}
