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

// Cluster is what figures need of the cluster.
type Cluster interface {
	State() *state.State
	Machine() int
}

// Options say what a keeper works with.
type Options struct {
	Dir     string // of the manager
	Cluster Cluster
	// Operator returns a connection to a server here by its name, nil if there is none.
	Operator func(name string) *redis.Client
	// Ask asks the keeper of another machine: the path is for its Handler.
	Ask func(ctx context.Context, machine int, path string, out any) error
	Log hclog.Logger
}

// Keeper measures this machine and what runs there, and knows how the others are. Safe for concurrent use.
type Keeper struct {
	Options
	dir   string
	meter meter // of Run's goroutine

	mu       sync.Mutex
	servers  map[string]*server // by their names
	series   map[string]*series // by the names of their files
	known    map[int]*known     // machines, this one included
	here     *known             // this one in the last ten seconds, as the others are known; nil: they aren't over
	revision int64              // of the state that series are of
	filled   map[string]bool    // series of which others were asked what they know

	troubles sync.Mutex
	failing  map[string]bool // files that can't be used; guarded by troubles

	presents presents
}

// known is what a machine has said last.
type known struct {
	at      time.Time
	machine row
	members map[int]map[int]row // their shards, by the members' numbers and the groups'
}

// of returns the shards of a member.
func (o *known) of(member int) map[int]row {
	if o.members[member] == nil {
		o.members[member] = map[int]row{}
	}
	return o.members[member]
}

// dirName has a directory for each cluster that the machine has been in, so that a new one doesn't begin with the figures of another.
const dirName = "figures"

// New returns a keeper that has measured nothing yet.
func New(o Options) *Keeper {
	return &Keeper{Options: o, dir: filepath.Join(o.Dir, dirName, o.Cluster.State().Cluster.ID), meter: newMeter(o.Dir), servers: map[string]*server{}, series: map[string]*series{},
		known: map[int]*known{}, filled: map[string]bool{}, failing: map[string]bool{}, revision: -1}
}

const (
	askedFor   = 2 * time.Second // how long a server may take to answer
	atOnce     = 8               // servers that are asked at the same time
	busyAsked  = 10              // busy ones that are asked a second: with more of them each waits longer
	exchangeAt = 2               // seconds after the end of ten others are asked: they have measured them then
)

// Run measures until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	turns := make(chan struct{}, atOnce)
	exchanging := make(chan struct{}, 1)
	k.measureMachine(k.Cluster.State()) // so that something is known from the beginning
	exchanged := int64(0)
	for {
		now := time.Now()
		if !retry.Sleep(ctx, now.Truncate(time.Second).Add(time.Second).Sub(now)) {
			return
		}
		s := k.Cluster.State()
		for name, one := range k.arrange(s) {
			if !one.waits.CompareAndSwap(false, true) {
				continue // it still has to answer
			}
			wg.Go(func() { // ends with its answer, or that of those before it
				turns <- struct{}{}
				defer func() { <-turns; one.waits.Store(false) }()
				k.measure(ctx, name, one)
			})
		}
		k.measureMachine(s)
		if period := (time.Now().Unix() - exchangeAt) / Rings[1].Seconds; period != exchanged {
			exchanged = period
			select {
			case exchanging <- struct{}{}:
				wg.Go(func() { // ends with the answers, at the latest after othersIn
					k.exchange(ctx)
					<-exchanging
				})
			default: // the last one still waits for somebody
			}
		}
	}
}

// arrange has servers and series be those of the state, and returns the servers that are due.
func (k *Keeper) arrange(s *state.State) map[string]*server {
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
	due, pace := map[string]*server{}, int64(len(busy)/busyAsked+1)
	for name, one := range k.servers {
		// On a busy machine a second may be missed: an idle server is asked in the next one then.
		if ten(one.asked.Load()) != ten(at) || busy[name] != nil && (at+int64(one.member.ID))%pace == 0 {
			due[name] = one
		}
	}
	return due
}

// measure asks a server how it is.
func (k *Keeper) measure(ctx context.Context, name string, one *server) {
	c := k.Operator(name)
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askedFor)
	defer cancel()
	rows, err := one.sample(ctx, c)
	if err != nil {
		return // that it doesn't answer is for others to say: here it is a gap
	}
	if rows == nil { // it was asked a moment ago
		return
	}
	k.mu.Lock()
	gone := k.servers[name] != one
	k.mu.Unlock()
	if gone { // else its files would come back
		return
	}
	for group, r := range rows {
		if group != 0 || one.witness.Load() {
			k.of(shardName(ShardID(one.member, group))).add(0, r)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own().members[one.member.ID] = rows
}

// own returns what is known of this machine. The caller has mu.
func (k *Keeper) own() *known {
	id := k.Cluster.Machine()
	if k.known[id] == nil {
		k.known[id] = &known{members: map[int]map[int]row{}}
	}
	return k.known[id]
}

func (k *Keeper) measureMachine(s *state.State) {
	k.mu.Lock()
	shards := []row{}
	for id, groups := range k.own().members {
		for _, r := range groups {
			if lately := second(time.Now()) - r.start; lately < 0 || lately > 2*Rings[1].Seconds { // it has ended
				delete(k.own().members, id)
				break
			}
			shards = append(shards, r)
		}
	}
	k.mu.Unlock()
	r := k.meter.sample(s, k.Cluster.Machine(), shards)
	k.of(machineName).add(0, r)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own().at, k.own().machine = time.Now(), r
}
