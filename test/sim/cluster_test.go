package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// member is one host of the simulated cluster: its disk outlives its node.
type member struct {
	name  string
	opt   node.Options
	disk  map[uint32]*store.Files
	node  *node.Node
	life  atomic.Int64 // how often it has crashed
	slow  atomic.Int64 // longest time a write to the log takes, ns
	held  atomic.Int64 // time each write takes besides, ns
	fatal atomic.Int64 // errors that would have ended the process

	stalled atomic.Uint32 // a shard whose log accepts no writes, or 0
}

// cluster is the simulated cluster. Nodes come and go; clients look at
// whatever runs at the moment.
type cluster struct {
	local bool // clients read from the replica of any node
	t     testing.TB
	net   *simnet.Net
	rng   *rand.Rand

	mu      sync.Mutex
	members []*member
}

// newCluster starts n nodes. tune may change a node's options.
func newCluster(t testing.TB, n int, seed uint64, tune func(i int, o *node.Options)) *cluster {
	c := &cluster{t: t, net: simnet.New(seed), rng: rand.New(rand.NewPCG(seed, 3))}
	var addrs []node.Address
	for i := range n {
		addrs = append(addrs, node.Address{Host: fmt.Sprint("n", i), Port: 7000, PeerPort: 17000})
	}
	for _, a := range addrs {
		for _, b := range addrs {
			if a != b {
				c.net.SetDelay(a.Host, b.Host, *delayFlag, 0)
			}
		}
	}
	for i := range n {
		m := &member{name: addrs[i].Host, disk: map[uint32]*store.Files{}}
		m.opt = node.Options{Dir: filepath.Join(t.TempDir(), m.name), Self: addrs[i], Cluster: true, InitialNodes: addrs,
			Databases: 1, Network: host{c.net.Host(m.name)}, Files: m.files,
			CompareEvery: func() time.Duration { return 3 * time.Second }, // a replica that differs would be renewed, which is fatal with these files
			Fatal: func(err error) {
				if strings.Contains(err.Error(), errCrashed.Error()) { // it is being taken away
					return
				}
				t.Errorf("%s: fatal: %v", m.name, err)
				if m.fatal.Add(1) == 10 { // where a process would have ended, this node tries for ever
					panic(err)
				}
			},
			Logger: hclog.New(&hclog.LoggerOptions{Name: m.name, Level: logLevel(), Output: os.Stderr})}
		if tune != nil {
			tune(i, &m.opt)
		}
		c.members = append(c.members, m)
		c.start(i)
	}
	return c
}

// host is a simulated host that reads a port as TCP does: zeros before it change nothing.
type host struct{ *simnet.Host }

// Dial implements peer.Network.
func (h host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	return h.Host.Dial(ctx, net.JoinHostPort(name, strings.TrimLeft(port, "0")))
}

func logLevel() hclog.Level {
	if l := os.Getenv("SIM_LOG"); l != "" {
		return hclog.LevelFromString(l)
	}
	return hclog.Off
}

// files keeps a replica's state over restarts: everything that was stored counts
// as synced, and what is being stored when the node crashes is lost. The directory stands for it: a node deletes that with the replica.
func (m *member) files(group uint32, dir string) (*store.Files, error) {
	_, err := os.Stat(dir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err != nil || m.disk[group] == nil {
		mem := raft.NewInmemStore()
		m.disk[group] = &store.Files{Log: mem, Stable: mem, Snapshots: &snapshots{},
			Close: func() error { return nil }}
	}
	f := *m.disk[group]
	mem := f.Log.(*raft.InmemStore)
	f.Log = &slowLog{InmemStore: mem, m: m, life: m.life.Load(), group: group}
	f.Stable = &slowStable{InmemStore: mem, m: m}
	return &f, nil
}

// slowStable keeps terms and votes, whose writes take time as those of the log do.
type slowStable struct {
	*raft.InmemStore
	m *member
}

// Set implements raft.StableStore.
func (s *slowStable) Set(key, value []byte) error {
	time.Sleep(time.Duration(s.m.held.Load()))
	return s.InmemStore.Set(key, value)
}

// slowLog is a log whose writes take time if its member's disk is slow.
type slowLog struct {
	*raft.InmemStore
	group uint32
	m     *member
	life  int64 // which of the member's lives this is
}

var errCrashed = errors.New("crashed during the write")

// StoreLogs implements raft.LogStore.
func (l *slowLog) StoreLogs(logs []*raft.Log) error {
	if d := l.m.slow.Load(); d > 0 {
		time.Sleep(time.Duration(rand.Int64N(d)))
	}
	time.Sleep(time.Duration(l.m.held.Load()))
	for l.group != 0 && l.m.stalled.Load() == l.group {
		time.Sleep(10 * time.Millisecond)
	}
	if l.m.life.Load() != l.life {
		return errCrashed
	}
	return l.InmemStore.StoreLogs(logs)
}

// start starts or restarts node i if it doesn't run.
func (c *cluster) start(i int) {
	if c.nodeAt(i) != nil {
		return
	}
	n, err := node.Open(c.members[i].opt)
	if err != nil {
		c.t.Fatalf("start %s: %v", c.members[i].name, err)
	}
	c.mu.Lock()
	c.members[i].node = n
	c.mu.Unlock()
}

// crash takes node i away without a word to the others.
func (c *cluster) crash(i int) { <-c.crashing(i) }

// crashing is crash for who doesn't wait until the remains of the node are gone.
func (c *cluster) crashing(i int) (gone <-chan struct{}) {
	c.mu.Lock()
	n := c.members[i].node
	c.members[i].node = nil
	c.mu.Unlock()
	done := make(chan struct{})
	if n == nil {
		close(done)
		return done
	}
	c.members[i].life.Add(1)
	c.net.Crash(c.members[i].name)
	go func() { // ends when everything in the node has
		defer close(done)
		_ = n.Close() // its connections are gone: errors are expected
	}()
	return done
}

// wipe has node i come back without its disk: as a new node at the same address.
func (c *cluster) wipe(i int) {
	c.crash(i)
	m := c.members[i]
	m.disk, m.opt.Dir = map[uint32]*store.Files{}, filepath.Join(c.t.TempDir(), m.name)
	c.start(i)
}

func (c *cluster) close() {
	for i := range c.members {
		c.crash(i)
	}
}

// node returns node i, or nil while it is down.
func (c *cluster) nodeAt(i int) *node.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[i].node
}

// wait waits in virtual time until ok returns true. The interval is fixed because tests measure the
// wait.
func (c *cluster) wait(what string, limit time.Duration, ok func() bool) {
	if poll.Every(context.Background(), 10*time.Millisecond, limit, poll.Condition(ok)) != nil {
		c.t.Fatalf("waited %s: %s", limit, what)
	}
}

// served reports whether every running node sees all slots served.
func (c *cluster) served() bool {
	for i := range c.members {
		if n := c.nodeAt(i); n != nil {
			if _, served := n.Map().Assigned(); served != hashslot.Count {
				return false
			}
		}
	}
	return true
}

var byName = func() map[string]*fsm.Command {
	m := map[string]*fsm.Command{}
	for _, c := range fsm.Commands() {
		m[c.Name] = c
	}
	return m
}()

// do runs a command at node n as a client's session would. redirected is set
// if nothing was executed because another node serves the key.
func do(n *node.Node, args ...string) (reply string, redirected bool, err error) {
	b := make([][]byte, len(args))
	for i, a := range args {
		b[i] = []byte(a)
	}
	w := &resp.Writer{Proto: 2}
	if f := n.Forwarder.Sessions(); f != nil { // plain mode: every node takes every command
		err = f.Do(&fsm.Unit{Ops: []fsm.Op{{Cmd: byName[args[0]], Args: b, Slot: -1}}, Reply: w})
		return string(w.Buf), false, err
	}
	slot := int(hashslot.Of(b[1]))
	g, redirect := n.Router.Route(slot)
	if g == nil {
		return redirect, true, nil
	}
	err = g.Do(&fsm.Unit{Ops: []fsm.Op{{Cmd: byName[args[0]], Args: b, Slot: slot}}, Reply: w})
	if len(w.Buf) > 0 && w.Buf[0] == '-' {
		return string(w.Buf), true, nil // refused when it was applied: not executed
	}
	return string(w.Buf), false, err
}

// doHere runs a read at node n on its own replica, as for a client that has said READONLY where such reads are to be new.
func doHere(n *node.Node, args ...string) (reply string, redirected bool, err error) {
	slot := int(hashslot.Of([]byte(args[1])))
	if g, _ := n.Router.Route(slot); g != nil {
		return do(n, args...)
	}
	f := n.Reads.FollowerReplica(slot)
	if f == nil {
		return do(n, args...)
	}
	w := &resp.Writer{Proto: 2}
	err = f.DoStale(&fsm.Unit{Ops: []fsm.Op{{Cmd: byName[args[0]], Args: [][]byte{[]byte(args[0]), []byte(args[1])}, Slot: slot}}, Reply: w})
	return string(w.Buf), false, err
}

// settled waits, when nobody writes any more, until all replicas have applied
// the same entries, and checks that those at the same index have the same state.
func (c *cluster) settled() {
	c.wait("equal replicas", time.Minute, func() bool {
		type state struct{ index, chain uint64 }
		states := map[uint32]map[state]bool{}
		for i := range c.members {
			for id, g := range c.nodeAt(i).Groups() {
				if states[id] == nil {
					states[id] = map[state]bool{}
				}
				g.View(func(m *fsm.Machine) { states[id][state{m.Index(), m.Chain()}] = true })
			}
		}
		for id, s := range states {
			byIndex := map[uint64]uint64{}
			for st := range s {
				if chain, twice := byIndex[st.index]; twice && chain != st.chain {
					c.t.Fatalf("group %d: replicas differ at index %d", id, st.index)
				}
				byIndex[st.index] = st.chain
			}
			if len(s) > 1 {
				return false
			}
		}
		return len(states) == len(c.nodeAt(0).Map().Groups)
	})
}
