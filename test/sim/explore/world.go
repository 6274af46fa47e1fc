package explore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/wire"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// The regions of machines. The oracle counts as one.
const (
	primaryRegion = iota + 1
	secondaryRegion
	oracleRegion
)

const clientHost = "127.0.9.1"

// replyTimeout is how long a client waits. It exceeds the time for a failover.
const replyTimeout = 40 * time.Second

// world is the machines of one run. It is safe for concurrent use.
type world struct {
	*site
	stirs    chan struct{}                // Starts a program, because a fault is about to begin or end.
	machines []*machine                   // Guarded by mu.
	maps     [oracleRegion + 1]*slots.Map // By region. Guarded by mu.

	faults atomic.Int32 // The number in progress.
	healed atomic.Int64 // When the last one ended, in Unix ns.
}

// site is what the machines of a run share.
type site struct {
	plan *Plan
	dir  string
	net  *simnet.Net
	logs appliedLogs

	running   context.Context // Ends when all servers must stop.
	processes sync.WaitGroup
	turn      chan struct{} // Not a mutex, because virtual time must advance while goroutines wait.

	loses   atomic.Bool   // A fault has taken a node's data. At most one does, so that a majority keeps it.
	damaged atomic.Uint32 // The shard in which that fault has altered a replica's memory, or 0.

	badDisk atomic.Value // The name of the machine whose files are damaged while it runs.

	kinds sync.Map // The kinds of new findings so far.

	mu     sync.Mutex
	result Result
}

func (w *site) exclusively(f func()) {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	f()
}

// report records a finding. For the first new one of its kind, it saves the stacks.
func (w *site) report(f *mixed.Finding) {
	if f.Known() == "" {
		if _, seen := w.kinds.LoadOrStore(f.Kind, true); !seen {
			w.note("found: %s", f.Kind)
			must(os.WriteFile(filepath.Join(w.dir, "stacks of "+f.Kind), []byte(allStacks()), 0o600))
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.result.Findings = append(w.result.Findings, f)
}

// note adds a line to the timeline of the run, with the time that the servers' logs show.
func (w *site) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.result.Timeline = append(w.result.Timeline, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
}

// in returns the machines of a region, in the order in which they were added.
func (w *world) in(regions ...int) []*machine {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return !slices.Contains(regions, m.region) })
}

// newestMap returns the slot map with the highest version that a region has had, or nil. It ignores a
// new node that has not met the others.
func (w *world) newestMap(region int) *slots.Map {
	machines := w.in(region)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range machines {
		if n := m.node(); n != nil {
			known, its := w.maps[region], n.Map()
			if (w.size(region) == 1 || len(its.Nodes) > 1) && (known == nil || its.Version > known.Version) {
				w.maps[region] = its
			}
		}
	}
	return w.maps[region]
}

// members returns the machines of a region, without one that has been removed.
func (w *world) members(region int) []*machine {
	all, newest := w.in(region), w.newestMap(region)
	if newest == nil || len(newest.Nodes) < 2 {
		return all
	}
	return slices.DeleteFunc(all, func(m *machine) bool {
		return !slices.ContainsFunc(newest.NodeIDs(), func(id string) bool { return newest.Nodes[id].Host == m.name })
	})
}

func (w *world) size(region int) int {
	return map[int]int{primaryRegion: w.plan.Nodes, secondaryRegion: w.plan.Secondary, oracleRegion: 1}[region]
}

func hostName(region, i int) string { return fmt.Sprintf("127.0.%d.%d", region, i+1) }

// add starts a new machine.
func (w *world) add(region int) *machine {
	i := len(w.in(region))
	m := &machine{hardware: &hardware{w: w.site, name: hostName(region, i), region: region, args: w.directives(region, i)}}
	m.dir = filepath.Join(w.dir, m.name+"-0")
	for _, other := range w.in(primaryRegion, secondaryRegion) {
		delay := w.plan.Link
		if far := hostName(primaryRegion, w.plan.Nodes-1); w.plan.Distant && (m.name == far || other.name == far) {
			delay = distantLink
		}
		w.net.SetDelay(m.name, other.name, delay, w.plan.Link/2)
		w.net.SetDelay(other.name, m.name, delay, w.plan.Link/2)
	}
	if w.plan.Seed%2 == 0 { // Replies then fill the socket while the client is still sending.
		w.net.SetBuffer(m.name, clientHost, 256+w.plan.Features.LargestValue/4)
	}
	w.mu.Lock()
	w.machines = append(w.machines, m)
	w.mu.Unlock()
	w.processes.Go(func() { m.supervise(w.running) }) // Owned by the run, which ends w.running.
	return m
}

// server returns a region as its clients see it.
func (w *world) server(region int) *mixed.Server {
	s := &mixed.Server{
		Secondary: region == secondaryRegion,
		Addrs: func() (addrs []string) {
			for _, m := range w.members(region) {
				addrs = append(addrs, m.addr())
			}
			return addrs
		},
		Dial: func(addr string) (*wire.Conn, error) {
			c, err := w.net.Host(clientHost).Dial(context.Background(), addr)
			if err != nil {
				return nil, err
			}
			return wire.NewConn(c, replyTimeout), nil
		},
	}
	if region != oracleRegion {
		w.plan.deployment().Describe(s)
	}
	return s
}

// recovered reports whether the last fault ended at least answerBound ago.
func (w *world) recovered() bool {
	return w.faults.Load() == 0 && time.Since(time.Unix(0, w.healed.Load())) > answerBound
}

// ask sends a command to a machine.
func (w *world) ask(m *machine, args ...string) error {
	_, err := w.server(m.region).Ask(m.addr(), 0, args...)
	return err
}

// askPrimary sends a write to a machine. If that is a read-only replica, it tries the others, as a
// client does that looks for the primary.
func (w *world) askPrimary(m *machine, args ...string) (r wire.Reply, err error) {
	for _, to := range append([]*machine{m}, w.members(m.region)...) {
		r, err = w.server(m.region).Ask(to.addr(), 0, args...)
		refused := r.IsError() && strings.HasPrefix(string(r.Str), "READONLY ")
		if err == nil || to == m && !(refused && w.plan.Replicas) {
			break
		}
	}
	return r, err
}

// await calls try until it succeeds, and returns its last error if the time is up first.
func await(limit time.Duration, try func() error) error {
	for deadline := time.Now().Add(limit); ; time.Sleep(250 * time.Millisecond) {
		if err := try(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}
