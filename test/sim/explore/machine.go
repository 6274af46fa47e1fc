package explore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/simulation"
)

// hardware is the part of a machine that its processes see.
type hardware struct {
	w      *site
	name   string // Its IP address.
	region int
	args   []string

	// The numbers of faults that keep it down, or that hang or fill its disk.
	down, hung, full atomic.Int32
	slow             atomic.Int64 // The time that faults add to a write, in ns.
	blocked          atomic.Int32 // Accesses that have not noticed the end of a hang yet.
	filled           atomic.Int64 // When the disk last became full, in Unix ns.
	left             atomic.Int64 // The free bytes of a full disk.
}

// machine is a simulated computer. Like a service manager, it restarts its server when that ends.
type machine struct {
	*hardware
	dir     string // The files that the next process starts with. Guarded by site.turn.
	boots   int
	current atomic.Pointer[process]

	nextArgs []string // Further options for the next process only. Guarded by site.turn.
}

func (m *machine) addr() string { return m.name + ":6379" }

// node returns the node of the running server, or nil.
func (m *machine) node() *node.Node {
	if p := m.current.Load(); p != nil {
		return p.Node()
	}
	return nil
}

// role says whether the machine is the primary of a shard.
func (m *machine) role() string {
	if n := m.node(); n != nil {
		for id, g := range n.Groups() {
			if g.Leading() {
				return fmt.Sprintf("%s is still the primary of shard %d\n", m.name, id)
			}
		}
	}
	return m.name + " is no primary\n"
}

// supervise keeps a server running until ctx ends, and then shuts it down.
func (m *machine) supervise(ctx context.Context) {
	for running := true; running; running = retry.Sleep(ctx, 500*time.Millisecond) {
		if p := m.current.Load(); p != nil && p.Dead() {
			m.kill()
		}
		if m.current.Load() == nil && m.down.Load() == 0 && m.hung.Load() == 0 {
			m.w.exclusively(m.start)
		}
	}
	if p := m.current.Load(); p != nil {
		p.Stop()
	}
}

func (m *machine) start() {
	p := &process{hardware: m.hardware, Server: simulation.NewServer(m.w.net.Host(m.name), m.dir)}
	run, err := p.Prepare(p, slices.Concat(m.args, m.nextArgs,
		[]string{"--bind", m.name, "--logfile", filepath.Join(m.w.dir, m.name+".log")}))
	must(err)
	m.nextArgs = nil
	p.replaying.Store(m.boots > 0)
	m.current.Store(p)
	// Owned by the world, which waits for it. It ends after stop.
	m.w.processes.Go(func() {
		if err := run(); !p.Dead() {
			p.Disconnect()
			p.ended(err)
		}
		m.w.exclusively(func() {
			if m.dir != p.Dir() {
				must(os.RemoveAll(p.Dir()))
			}
		})
	})
}

// kill ends the server as SIGKILL does. The machine continues with a copy of its files.
func (m *machine) kill() {
	m.w.exclusively(func() {
		p := m.current.Swap(nil)
		if p == nil {
			return
		}
		m.newDirectory()
		synctest.Wait()
		m.w.net.Crash(m.name) // Unlike closing the sockets, this loses a part of what was sent.
		must(p.Kill(m.dir))
	})
}

// wipe kills the server, and gives the machine an empty disk.
func (m *machine) wipe() {
	m.kill()
	m.w.exclusively(m.newDirectory)
}

func (m *machine) newDirectory() {
	m.boots++
	m.dir = filepath.Join(m.w.dir, fmt.Sprint(m.name, "-", m.boots))
}

// process is one run of a machine's server. It implements simulated.Host.
type process struct {
	*hardware
	*simulation.Server
	replaying atomic.Bool // The next entry of the last shard takes Plan.Replay.
}

// ended handles the end of a server that was not killed.
func (p *process) ended(err error) {
	var removed interface{ ExitStatus() int }
	switch {
	case errors.As(err, &removed):
		p.down.Add(1)
	case err != nil && !errors.Is(err, syscall.ENOSPC):
		p.w.report(&mixed.Finding{Kind: "a server ends with an error", Subject: p.name, Detail: err.Error()})
	}
}

// AccessDisk implements simulated.Host.
func (p *process) AccessDisk() {
	time.Sleep(p.w.plan.Disk/2 + rand.N(p.w.plan.Disk) + time.Duration(p.slow.Load()))
	for p.hung.Load() > 0 && !p.Dead() {
		p.blocked.Add(1)
		time.Sleep(100 * time.Millisecond)
		p.blocked.Add(-1)
	}
}

// FreeBytes implements simulated.Host.
func (p *process) FreeBytes() int64 {
	if p.full.Load() > 0 {
		return p.left.Load()
	}
	return 1 << 40
}

// Applied implements simulated.Host.
func (p *process) Applied(group uint32, index, term uint64, data []byte) {
	// In cluster mode, a new node has Raft groups of its own until it has met the others.
	n := p.Node()
	alone := p.w.plan.Cluster && !slices.Contains(p.args, "--quorate-initial-nodes") && (n == nil || len(n.Map().Nodes) < 2)
	if !p.Dead() && !alone {
		p.w.logs.check(p.hardware, group, index, term, data, p.w.report)
	}
	if p.w.plan.Replay > 0 && int(group) == p.w.plan.Shards && p.replaying.Swap(false) {
		time.Sleep(p.w.plan.Replay)
	}
}

// Diverged implements simulated.Host.
func (p *process) Diverged(group uint32) {
	if !p.Dead() && (p.region != primaryRegion || group != p.w.damaged.Load()) {
		p.w.report(&mixed.Finding{Kind: "a replica has diverged", Subject: fmt.Sprint("shard ", group), Detail: "noticed by " + p.name})
	}
}

// lacksCopy matches the errors of a server that has found damage, and has no intact copy at hand.
var lacksCopy = regexp.MustCompile(`no intact copy in memory|cannot read the newest snapshot`)

// Exit implements simulated.Host. A server may exit only if its disk hangs, has lost all of its free
// space since the server last measured it, or is damaged. It must then recover after a restart.
func (p *process) Exit(err error) {
	if p.Dead() {
		return
	}
	surprised := errors.Is(err, syscall.ENOSPC) && time.Since(time.Unix(0, p.filled.Load())) < 6*time.Second
	damaged := p.w.badDisk.Load() == p.name && lacksCopy.MatchString(err.Error())
	if p.hung.Load()+p.blocked.Load() == 0 && !surprised && !damaged {
		p.w.report(&mixed.Finding{Kind: "fatal error", Subject: p.name, Detail: err.Error()})
	}
	p.w.note("%s exits: %v", p.name, err)
	p.w.net.Crash(p.name)
	p.Disconnect()
}

// must ends the run if the real machine fails.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
