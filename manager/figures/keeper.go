package figures

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/state"
)

// This file has the sampling loop that supplies the statistics API, the Prometheus exporter and
// alerts. A member is a database's server process on one machine. A row holds the metrics of one
// interval, and a series is the history of one object, in ring buffers (Rings) of decreasing
// resolution.

// Cluster provides the cluster state and this machine's ID.
type Cluster interface {
	State() *state.State
	Machine() int
}

// Options configures a Keeper.
type Options struct {
	Dir     string // the manager's directory
	Cluster Cluster
	// Operator returns the administrative client of the named local server, or nil if there is
	// none.
	Operator func(name string) *redis.Client
	// Ask sends a request to [Keeper.ServeHTTP] on another machine, and decodes the response into
	// out.
	Ask func(ctx context.Context, machine int, path string, out any) error
	Log hclog.Logger
}

// Keeper is the metrics collector. It samples this machine and its servers, stores their history,
// and caches the latest metrics of the other machines. Safe for concurrent use.
type Keeper struct {
	Options
	dir   string
	meter meter // used only by Run's goroutine

	mu        sync.Mutex
	servers   map[string]*server     // by name
	series    map[string]*series     // by name, which is also the file name
	known     map[int]*machineSample // by machine ID; this machine's has one-second rows
	here      *machineSample         // this machine's last ten-second rows; nil at first
	revision  int64                  // the state revision that servers and series reflect
	backfills map[string]int         // attempts of fillGaps by series; maxBackfills when done

	failingMu sync.Mutex
	failing   map[string]bool // paths of unusable files; guarded by failingMu

	cache presentCache
}

// machineSample holds the latest metrics of a machine and its shard replicas.
type machineSample struct {
	at      time.Time
	machine row
	members map[int]map[int]row // by member ID and shard
}

// shardsOf returns a member's rows by shard, and creates the map if necessary.
func (o *machineSample) shardsOf(member int) map[int]row {
	if o.members[member] == nil {
		o.members[member] = map[int]row{}
	}
	return o.members[member]
}

// dirName is the metrics directory. Files are in a subdirectory named after the cluster's ID, so
// that a new cluster does not inherit the history of an old one.
const dirName = "figures"

// New returns a keeper that has measured nothing yet.
func New(o Options) *Keeper {
	return &Keeper{Options: o, dir: filepath.Join(o.Dir, dirName, o.Cluster.State().Cluster.ID), meter: newMeter(o.Dir), servers: map[string]*server{}, series: map[string]*series{},
		known: map[int]*machineSample{}, backfills: map[string]int{}, failing: map[string]bool{}, revision: -1}
}

const (
	sampleTimeout        = 2 * time.Second
	maxConcurrentSamples = 8
	busySamplesPerSecond = 10 // with more busy servers, each is sampled less often
	exchangeDelay        = 2  // seconds that machines get to finish a ten-second row
)

// Run samples every second, and exchanges metrics with the other machines every ten, until ctx
// ends.
func (k *Keeper) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	turns := make(chan struct{}, maxConcurrentSamples)
	exchanging := make(chan struct{}, 1)
	k.measureMachine(k.Cluster.State()) // so that metrics are available at once
	exchanged := int64(0)
	for {
		now := time.Now()
		if !retry.Sleep(ctx, now.Truncate(time.Second).Add(time.Second).Sub(now)) {
			return
		}
		s := k.Cluster.State()
		for name, one := range k.syncServers(s) {
			if !one.pending.CompareAndSwap(false, true) {
				continue // its previous sample is still pending
			}
			wg.Go(func() { // bounded by sampleTimeout for each server
				turns <- struct{}{}
				defer func() { <-turns; one.pending.Store(false) }()
				k.measure(ctx, name, one)
			})
		}
		k.measureMachine(s)
		if period := (time.Now().Unix() - exchangeDelay) / Rings[1].Seconds; period != exchanged {
			exchanged = period
			select {
			case exchanging <- struct{}{}:
				wg.Go(func() { // bounded by the timeouts in queryAll and fillGaps
					k.exchange(ctx)
					<-exchanging
				})
			default: // the previous exchange is still running
			}
		}
	}
}

// syncServers updates the servers and series to match s, and returns the servers that are due for
// sampling. Idle servers are due every ten seconds, and busy ones up to every second.
func (k *Keeper) syncServers(s *state.State) map[string]*server {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s.Revision != k.revision {
		k.revision = s.Revision
		here := map[string]*server{}
		for _, id := range s.DatabaseIDs() {
			d := s.Databases[id]
			if member := d.RunsOn(k.Cluster.Machine()); member != nil {
				name := state.ServerName(id, member)
				if here[name] = k.servers[name]; here[name] == nil {
					here[name] = &server{member: member}
				}
				here[name].witness.Store(member.Witness)
			}
		}
		k.servers = here
		k.sweep(s)
	}
	at := second(time.Now())
	ten := func(start int64) int64 { return (start + 1) / Rings[1].Seconds }
	busy := map[string]*server{}
	for name, one := range k.servers {
		if one.busy.Load() {
			busy[name] = one
		}
	}
	due, pace := map[string]*server{}, int64(len(busy)/busySamplesPerSecond+1)
	for name, one := range k.servers {
		// Comparing ten-second periods lets an idle server be sampled at the next tick if an
		// overloaded machine misses one.
		if ten(one.sampledAt.Load()) != ten(at) || busy[name] != nil && (at+int64(one.member.ID))%pace == 0 {
			due[name] = one
		}
	}
	return due
}

// measure samples a server and records the rows of its shards.
func (k *Keeper) measure(ctx context.Context, name string, one *server) {
	c := k.Operator(name)
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	rows, err := one.sample(ctx, c)
	if err != nil {
		return // leaves a gap; other packages report unresponsive servers
	}
	if rows == nil { // already sampled in this second
		return
	}
	k.mu.Lock()
	gone := k.servers[name] != one
	k.mu.Unlock()
	if gone { // recording would recreate its deleted files
		return
	}
	for group, r := range rows {
		if group != 0 || one.witness.Load() {
			k.seriesFor(shardName(ShardID(one.member, group))).add(0, r)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own().members[one.member.ID] = rows
}

// own returns this machine's latest sample. The caller must hold mu.
func (k *Keeper) own() *machineSample {
	id := k.Cluster.Machine()
	if k.known[id] == nil {
		k.known[id] = &machineSample{members: map[int]map[int]row{}}
	}
	return k.known[id]
}

func (k *Keeper) measureMachine(s *state.State) {
	k.mu.Lock()
	shards := []row{}
	for id, groups := range k.own().members {
		for _, r := range groups {
			// Drop a member that has stopped reporting, or whose rows lie in the future.
			if lately := second(time.Now()) - r.start; lately < 0 || lately > 2*Rings[1].Seconds {
				delete(k.own().members, id)
				break
			}
			shards = append(shards, r)
		}
	}
	k.mu.Unlock()
	r := k.meter.sample(s, k.Cluster.Machine(), shards)
	k.seriesFor(machineName).add(0, r)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own().at, k.own().machine = time.Now(), r
}
