// Package survey collects the status of all machines and of the shards on them. A [Surveyor]
// queries the machines on demand, and caches the resulting [Survey] briefly, because dashboards
// send many requests at once.
package survey

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// Survey is a snapshot of the cluster's status. Its maps are indexed by machine ID.
type Survey struct {
	Machines  map[int]*host.Report  // reports of the managers that responded
	Away      map[int]time.Duration // how long the others have been unreachable
	Serving   map[int]bool          // the manager is unreachable, but servers are running
	Syncing   map[int]bool          // a shard reports its replica there as catching up or down
	Problems  map[int][]string      // servers that are not running, with the reason
	Shards    []Shard               // ordered by database and shard
	Witnesses []Shard               // likewise; one that currently leads is in Shards instead

	began  time.Time
	checks map[int]*check // by database ID
}

// Shard is one replica of a shard.
type Shard struct {
	ID       int
	Database int
	Machine  int
	Slots    string // such as 0-4095,8192-12287
	Leads    bool
	Up       bool
	Behind   uint64 // replication lag in log entries
	Keys     int64
	Bytes    int64

	NoPrimary bool // the shard is unavailable, even if this replica is up
}

// Lacks reports whether the replica lags by more than writes in flight can explain.
func (s *Shard) Lacks() bool { return s.Behind > shards.BehindByWrites }

// ShardIDs returns the IDs of a database's shard replicas, derived from the state alone.
func ShardIDs(d *state.Database) []int {
	all := []int{}
	for _, member := range d.Members {
		if member.Witness {
			continue
		}
		for group := range d.Wanted.Shards {
			all = append(all, figures.ShardID(member, group+1))
		}
	}
	return all
}

// Surveyor queries the machines and briefly caches the result. It is safe for concurrent use.
type Surveyor struct {
	Cluster  *atomic.Pointer[cluster.Cluster] // must hold a cluster before the first survey
	Machines control.Machines

	mu       sync.Mutex
	began    time.Time
	finished time.Time
	cached   *Survey
	// incidental is set if Unserved collected the cached survey. Survey does not reuse it, so that a
	// client that polls a database until a change is done then sees the new shards.
	incidental bool
}

// cacheTTL is how long a finished survey is reused.
const cacheTTL = 500 * time.Millisecond

// Survey returns the status of all machines and their servers, possibly from the cache.
func (o *Surveyor) Survey(ctx context.Context) *Survey {
	return o.get(ctx, false, func() bool { return !o.incidental && time.Since(o.finished) <= cacheTTL })
}

// SurveyNow returns a survey that began after the call. Use it for decisions, because a cached
// survey may miss a recent change of primary.
func (o *Surveyor) SurveyNow(ctx context.Context) *Survey {
	called := time.Now()
	return o.get(ctx, false, func() bool { return o.began.After(called) })
}

// get returns the cached survey if fresh accepts it, and otherwise collects a new one. Collection
// ignores the cancellation of ctx and has its own timeouts, because other callers share the result.
func (o *Surveyor) get(ctx context.Context, incidental bool, fresh func() bool) *Survey {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !fresh() {
		o.began, o.incidental = time.Now(), incidental
		o.cached = o.collect(context.WithoutCancel(ctx))
		o.finished = time.Now()
	}
	return o.cached
}

func (o *Surveyor) collect(ctx context.Context) *Survey {
	s := o.Cluster.Load().State()
	now := &Survey{began: o.began, Machines: o.Machines.Look(ctx, true), Away: map[int]time.Duration{}, Syncing: map[int]bool{}, Problems: map[int][]string{}}
	for id := range s.Machines {
		if now.Machines[id] == nil {
			now.Away[id] = o.Machines.Away(id)
		}
	}
	now.Serving = o.serving(ctx, s, now.Away)
	for id, r := range now.Machines {
		for _, one := range r.Servers {
			if one.Problem != "" {
				now.Problems[id] = append(now.Problems[id], one.Name+": "+one.Problem)
			}
		}
	}
	for _, id := range s.DatabaseIDs() {
		now.add(s, s.Databases[id])
	}
	o.startChecks(ctx, s, now, o.cached)
	return now
}

// add adds the shards of a database.
func (now *Survey) add(s *state.State, d *state.Database) {
	var all *shards.Layout
	for _, member := range d.Members {
		// A member that is cut off from the majority knows less than the others.
		if f := now.metricsOf(d, member); f != nil && f.Shards != nil && (all == nil || !all.Led() || f.Shards.Led()) {
			all = f.Shards
		}
	}
	if all == nil { // no member reported a layout, so list each member as down
		for _, member := range d.Members {
			now.addReplica(member, Shard{ID: figures.ShardID(member, 1), Database: d.ID, Machine: member.Machine, Slots: "0-16383"})
		}
		return
	}
	members := map[string]*state.Member{} // by their nodes' IDs
	for _, member := range d.Members {
		members[all.Node(s.HostOf(d, member))] = member
	}
	for _, g := range all.Groups {
		var ranges []string
		for _, r := range g.Slots {
			ranges = append(ranges, fmt.Sprintf("%d-%d", r.First, r.Last))
		}
		for _, one := range g.Members {
			member := members[one.Node]
			if g.ID == 0 || len(ranges) == 0 || member == nil {
				continue
			}
			if g.Leader == "" && now.metricsOf(d, member) != nil { // only a primary tracks the replicas
				one.Up = true
			}
			now.addReplica(member, Shard{ID: figures.ShardID(member, g.ID), Database: d.ID, Machine: member.Machine, Slots: strings.Join(ranges, ","),
				Leads: one.Node == g.Leader, Up: one.Up, Behind: one.Behind, Keys: g.Keys, Bytes: g.Bytes, NoPrimary: g.Leader == ""})
			now.Syncing[member.Machine] = now.Syncing[member.Machine] || member.Joined && !one.Up || one.Behind > shards.BehindByWrites
		}
	}
}

// metricsOf returns what a member's server has reported, or nil if it did not respond.
func (now *Survey) metricsOf(d *state.Database, member *state.Member) *host.Figures {
	if r := now.Machines[member.Machine]; r != nil {
		return r.Members[state.ServerName(d.ID, member)]
	}
	return nil
}

func (now *Survey) addReplica(of *state.Member, one Shard) {
	if of.Witness && !one.Leads {
		now.Witnesses = append(now.Witnesses, one)
	} else {
		now.Shards = append(now.Shards, one)
	}
}

// Unavailable queries a database and returns why it is unavailable, or "" if every shard has a
// primary.
func (o *Surveyor) Unavailable(ctx context.Context, d *state.Database) string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	now, _, err := control.Look(ctx, o.Cluster.Load().State(), d, o.Machines)
	if err != nil {
		return err.Error()
	}
	for _, g := range now.Groups {
		if g.Leader == "" {
			return fmt.Sprintf("shard %d has no primary", g.ID)
		}
	}
	return ""
}

// Progress estimates the progress of a database's current change, in percent.
func (now *Survey) Progress(d *state.Database) int {
	if d.Status == state.Active {
		return 100
	}
	done, all := 0, 1 // stay below 100 until the status is Active
	for _, member := range d.Members {
		all++
		f := now.metricsOf(d, member)
		if member.Joined && !member.Leaving {
			done++
		}
		if f == nil || f.Shards == nil {
			continue
		}
		if left, total := f.Shards.Moving(); total > 0 {
			return 100 * (total - left) / (total + 1) // slot migration dominates the duration
		}
	}
	return 100 * done / all
}
