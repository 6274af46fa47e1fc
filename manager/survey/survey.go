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

// Survey is how the whole cluster is.
type Survey struct {
	Machines  map[int]*host.Report  // of those that answer
	Away      map[int]time.Duration // since when the others haven't
	Serving   map[int]bool          // of these only the manager is away
	Syncing   map[int]bool          // members there are still getting data
	Problems  map[int][]string      // servers there that don't run, and why
	Shards    []Shard               // in the order of databases and slots
	Witnesses []Shard               // likewise: they vote like copies, and don't count as shards
}

// Shard is one replica of a part of a database.
type Shard struct {
	ID       int
	Database int
	Machine  int
	Slots    string // such as 0-4095,8192-12287
	Leads    bool
	Up       bool
	Behind   uint64 // entries of the log
	Keys     int64
	Bytes    int64

	NoPrimary bool // the shard is unavailable, even if this replica is up
}

// Lacks reports whether it has yet to get data, beside the writes of this moment.
func (s *Shard) Lacks() bool { return s.Behind > shards.BehindByWrites }

// ShardIDs returns the numbers of a database's shards, as far as they are known without asking anybody.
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

// Surveyor asks the machines, and keeps what they have said for a moment: many ask at the same time, as dashboards do. Safe for concurrent use.
type Surveyor struct {
	Cluster  *atomic.Pointer[cluster.Cluster] // nobody asks before this machine is in one
	Machines control.Machines

	mu    sync.Mutex
	began time.Time
	at    time.Time
	now   *Survey
}

// freshFor is how old an answer about the cluster may be.
const freshFor = 500 * time.Millisecond

// Survey asks all machines how they and their servers are, or returns what they have just said.
func (o *Surveyor) Survey(ctx context.Context) *Survey {
	return o.get(ctx, func() bool { return time.Since(o.at) <= freshFor })
}

// SurveyNow asks them after this call. Whoever decides by the answer needs that: a copy that has just taken the lead isn't in an older one.
func (o *Surveyor) SurveyNow(ctx context.Context) *Survey {
	called := time.Now()
	return o.get(ctx, func() bool { return o.began.After(called) })
}

// get returns the last survey if it serves, or a new one. That has its own limit of time: others may get it, and who asked first may have gone.
func (o *Surveyor) get(ctx context.Context, serves func() bool) *Survey {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !serves() {
		o.began = time.Now()
		o.now = o.ask(context.WithoutCancel(ctx))
		o.at = time.Now()
	}
	return o.now
}

func (o *Surveyor) ask(ctx context.Context) *Survey {
	s := o.Cluster.Load().State()
	now := &Survey{Machines: o.Machines.Look(ctx, true), Away: map[int]time.Duration{}, Syncing: map[int]bool{}, Problems: map[int][]string{}}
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
	return now
}

// add adds the shards of a database.
func (now *Survey) add(s *state.State, d *state.Database) {
	var all *shards.Layout
	for _, member := range d.Members {
		// A member that is cut off from the majority knows less than the others.
		if f := now.figuresOf(d, member); f != nil && f.Shards != nil && (all == nil || !all.Led() || f.Shards.Led()) {
			all = f.Shards
		}
	}
	if all == nil { // nobody leads: what should be there
		for _, member := range d.Members {
			now.enter(member, Shard{ID: figures.ShardID(member, 1), Database: d.ID, Machine: member.Machine, Slots: "0-16383"})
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
			if g.Leader == "" && now.figuresOf(d, member) != nil { // only a primary tracks the replicas
				one.Up = true
			}
			now.enter(member, Shard{ID: figures.ShardID(member, g.ID), Database: d.ID, Machine: member.Machine, Slots: strings.Join(ranges, ","),
				Leads: one.Node == g.Leader, Up: one.Up, Behind: one.Behind, Keys: g.Keys, Bytes: g.Bytes, NoPrimary: g.Leader == ""})
			now.Syncing[member.Machine] = now.Syncing[member.Machine] || member.Joined && !one.Up || one.Behind > shards.BehindByWrites
		}
	}
}

// figuresOf returns what a member's server has reported, or nil if it did not respond.
func (now *Survey) figuresOf(d *state.Database, member *state.Member) *host.Figures {
	if r := now.Machines[member.Machine]; r != nil {
		return r.Members[state.ServerName(d.ID, member)]
	}
	return nil
}

func (now *Survey) enter(of *state.Member, one Shard) {
	if of.Witness && !one.Leads {
		now.Witnesses = append(now.Witnesses, one)
	} else {
		now.Shards = append(now.Shards, one)
	}
}

// Unavailable returns why clients of a database aren't served, "" if they are.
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

// Progress returns how much of what is wanted of a database is done, in percent.
func (now *Survey) Progress(d *state.Database) int {
	if d.Status == state.Active {
		return 100
	}
	done, all := 0, 1 // the last step is never done before the status says so
	for _, member := range d.Members {
		all++
		f := now.figuresOf(d, member)
		if member.Joined && !member.Leaving {
			done++
		}
		if f == nil || f.Shards == nil {
			continue
		}
		if left, total := f.Shards.Moving(); total > 0 {
			return 100 * (total - left) / (total + 1) // that takes longer than all the rest
		}
	}
	return 100 * done / all
}
