package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/ports"
)

// cluster is a cluster of nodes in this process, on loopback.
type cluster struct {
	t     *testing.T
	opts  []Options
	nodes []*Node
}

func freePort(t *testing.T) int {
	t.Helper()
	drawn, err := ports.Free(1, 0)
	flaky.Must(t, err)
	return drawn[0]
}

func startCluster(t *testing.T, n int) *cluster { return startClusterWith(t, n, nil) }

// stays has replicas stay where a test puts them.
func stays(_ int, o *Options) { o.Evens = func() bool { return false } }

// startClusterWith starts a cluster whose options adjust has seen.
func startClusterWith(t *testing.T, n int, adjust func(i int, o *Options)) *cluster {
	t.Helper()
	c := &cluster{t: t}
	var addrs []Address
	for i := range n {
		addrs = append(addrs, Address{Host: "127.0.0.1", Port: 1 + i, PeerPort: freePort(t)})
	}
	level := hclog.Warn
	if os.Getenv("QUORATE_NODE_LOG") != "" { // not with -v, which CI sets: the reason of a failure would be hard to find
		level = hclog.Info
	}
	for i := range n {
		c.opts = append(c.opts, Options{Dir: t.TempDir(), Self: addrs[i], Cluster: true, InitialNodes: addrs,
			Databases: 1, Timeout: 150 * time.Millisecond, Network: testNetwork,
			ReplaceWithin: func() time.Duration { return 2 * time.Second }, // A short stall causes no election.
			Fatal:         func(err error) { panic(err) },
			Logger:        hclog.New(&hclog.LoggerOptions{Name: fmt.Sprint("n", i), Level: level})})
		if adjust != nil {
			adjust(i, &c.opts[i])
		}
		c.nodes = append(c.nodes, nil)
		c.start(i)
	}
	t.Cleanup(func() {
		for i := range c.nodes {
			c.stop(i)
		}
	})
	return c
}

func (c *cluster) start(i int) {
	c.t.Helper()
	n, err := Open(c.opts[i])
	if errors.Is(err, syscall.EADDRINUSE) {
		flaky.Must(c.t, err)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes[i] = n
}

func (c *cluster) stop(i int) {
	if c.nodes[i] != nil {
		if err := c.nodes[i].Close(); err != nil {
			c.t.Logf("close node %d: %v", i, err)
		}
		c.nodes[i] = nil
	}
}

func (c *cluster) wait(what string, ok func() bool) {
	c.t.Helper()
	reached := false
	defer func() {
		if reached {
			return
		}
		for _, n := range c.nodes {
			if n != nil {
				c.t.Logf("map of %s: %+v", n.ID()[:6], n.Map().Image())
			}
		}
	}()
	poll.True(c.t, time.Minute, what, ok)
	reached = true
}

// serves reports whether all running nodes agree that every slot is served, and
// by whom, and each group by its preferred leader if that node runs.
func (c *cluster) serves() bool {
	var first *Node
	running := map[string]bool{}
	for _, n := range c.nodes {
		if n != nil {
			running[n.ID()] = true
		}
	}
	for _, n := range c.nodes {
		if n == nil {
			continue
		}
		m := n.Map()
		if first == nil {
			first = n
		}
		if _, served := m.Assigned(); served != hashslot.Count || m.Version != first.Map().Version {
			return false
		}
		for _, g := range m.Groups {
			if !running[g.Leader] || running[g.Preferred] && g.Leader != g.Preferred {
				return false
			}
		}
	}
	return true
}

var commands = func() map[string]*fsm.Command {
	m := map[string]*fsm.Command{}
	for _, c := range fsm.Commands() {
		m[c.Name] = c
	}
	return m
}()

// do runs one command on whichever node serves its key.
func (c *cluster) do(args ...string) (string, error) {
	b := make([][]byte, len(args))
	for i, a := range args {
		b[i] = []byte(a)
	}
	slot := int(hashslot.Of(b[1]))
	for _, n := range c.nodes {
		if n == nil {
			continue
		}
		if g, _ := n.Router.Route(slot); g != nil {
			w := &resp.Writer{Proto: 2}
			err := g.Do(&fsm.Unit{Ops: []fsm.Op{{Cmd: commands[args[0]], Args: b, Slot: slot}}, Reply: w})
			return string(w.Buf), err
		}
	}
	return "", fmt.Errorf("nobody serves slot %d", slot)
}

func TestClusterFormsAndSurvives(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("all slots served", c.serves)
		for i := range 100 {
			// A busy machine can cost a leader its place; these commands may be repeated.
			c.wait("a write", func() bool {
				r, err := c.do("SET", fmt.Sprint("k", i), fmt.Sprint("v", i))
				if err == nil && r != "+OK\r\n" {
					t.Fatalf("SET: %q", r)
				}
				return err == nil
			})
		}
		check := func() {
			t.Helper()
			for i := range 100 {
				v := fmt.Sprint("v", i)
				c.wait("a read", func() bool {
					r, err := c.do("GET", fmt.Sprint("k", i))
					if err == nil && r != fmt.Sprintf("$%d\r\n%s\r\n", len(v), v) {
						t.Fatalf("GET k%d: %q", i, r)
					}
					return err == nil
				})
			}
		}
		check()
		c.stop(0)
		c.wait("the others serve", c.serves)
		check()
		c.start(0)
		c.wait("leadership is back", c.serves)
		check()

		// A wiped node comes back as another one and takes the old one's place.
		old := c.nodes[1].ID()
		c.stop(1)
		c.opts[1].Dir = t.TempDir()
		c.start(1)
		c.wait("the new node leads its group", func() bool {
			m := c.nodes[0].Map()
			return m.Nodes[old] == nil && len(m.Nodes) == 3 && c.serves()
		})
		check()
	})
}

func TestPlainNode(t *testing.T) {
	t.Parallel()
	n, err := Open(Options{Dir: t.TempDir(), Databases: 16, Fatal: func(err error) { panic(err) },
		Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	c := &cluster{t: t, nodes: []*Node{n}}
	if !n.Ready(t.Context()) {
		t.Fatal("not ready")
	}
	if r, err := c.do("SET", "k", "v"); r != "+OK\r\n" || err != nil {
		t.Fatalf("SET: %q %v", r, err)
	}
	if r, err := c.do("GET", "k"); r != "$1\r\nv\r\n" || err != nil {
		t.Fatalf("GET: %q %v", r, err)
	}
}

// TestStartWithoutRoom: a node that starts on a full disk answers reads, though it has to write down
// the thresholds that are configured, and takes writes once there is room.
func TestStartWithoutRoom(t *testing.T) {
	t.Parallel()
	n, err := Open(Options{Dir: t.TempDir(), Databases: 16, MinFree: math.MaxInt64, Fatal: func(err error) { panic(err) },
		Limits: func() map[string]int { return map[string]int{"hash-max-listpack-entries": 7} }, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	c := &cluster{t: t, nodes: []*Node{n}}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if !n.Ready(ctx) {
		t.Fatal("not ready")
	}
	if r, err := c.do("GET", "k"); r != "$-1\r\n" || err != nil {
		t.Errorf("GET: %q %v", r, err)
	}
	if r, err := c.do("SET", "k", "v"); !errors.Is(err, store.ErrNoSpace) {
		t.Errorf("SET: %q %v", r, err)
	}
	n.Disk().SetMinFree(0)
	// If the node has already reported its disk as full, that state lasts for some seconds.
	c.wait("a write is accepted", func() bool {
		r, err := c.do("SET", "k", "v")
		if !errors.Is(err, store.ErrNoSpace) && (r != "+OK\r\n" || err != nil) {
			t.Fatalf("SET: %q %v", r, err)
		}
		return err == nil
	})
}

// TestPanickingCommand: a command that panics is left out by all replicas, the
// group goes on, and a restart leaves it out again.
func TestPanickingCommand(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("all slots served", c.serves)
		// The leader may change before a proposal: then nothing was executed.
		c.wait("a value is there", func() bool {
			r, err := c.do("SET", "k", "before")
			return r == "+OK\r\n" && err == nil
		})
		slot := int(hashslot.Of([]byte("k")))
		c.wait("the command is in the log", func() bool {
			for _, n := range c.nodes {
				g, _ := n.Router.Route(slot)
				if g == nil {
					continue
				}
				err := g.Propose(&fsm.Unit{Ops: []fsm.Op{fsm.Panic()}, Reply: &resp.Writer{Proto: 2}})
				if err == nil || !errors.Is(err, store.ErrUncertain) && !errors.Is(err, store.ErrNotLeader) {
					t.Fatalf("the client heard %v", err)
				}
				return errors.Is(err, store.ErrUncertain)
			}
			return false
		})
		check := func(want string) {
			t.Helper()
			c.wait("the group serves "+want, func() bool {
				r, err := c.do("GET", "k")
				return err == nil && strings.Contains(r, want)
			})
		}
		check("before")
		c.wait("a write is taken", func() bool {
			r, err := c.do("SET", "k", "after")
			return err == nil && r == "+OK\r\n"
		})
		for i := range c.nodes {
			c.stop(i)
		}
		for i := range c.nodes {
			c.start(i)
		}
		check("after")
	})
}

// TestIdentityGone: data without the file that says whose it is isn't taken for leftovers.
func TestIdentityGone(t *testing.T) {
	t.Parallel()
	o := Options{Dir: t.TempDir(), Databases: 16, Fatal: func(err error) { panic(err) }, Logger: hclog.NewNullLogger()}
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if !n.Ready(t.Context()) {
		t.Fatal("not ready")
	}
	c := &cluster{t: t, nodes: []*Node{n}}
	if r, err := c.do("SET", "k", "v"); r != "+OK\r\n" || err != nil {
		t.Fatalf("SET: %q %v", r, err)
	}
	id, err := os.ReadFile(datadir.IdentityPath(o.Dir))
	if err = errors.Join(err, n.Close(), os.Remove(datadir.IdentityPath(o.Dir))); err != nil {
		t.Fatal(err)
	}
	if _, err = Open(o); err == nil {
		t.Fatal("a new node begins in its place, and deletes it")
	}
	if err := os.WriteFile(datadir.IdentityPath(o.Dir), id, 0o600); err != nil {
		t.Fatal(err)
	}
	if n, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if !n.Ready(t.Context()) {
		t.Fatal("with its identity it isn't ready")
	}
	c.nodes[0] = n
	if r, err := c.do("GET", "k"); r != "$1\r\nv\r\n" || err != nil {
		t.Errorf("the data is gone: %q %v", r, err)
	}
}

// TestUnreadableData: only who has lost data is asked to wipe the rest.
func TestUnreadableData(t *testing.T) {
	t.Parallel()
	o := Options{Dir: t.TempDir(), Databases: 16, Fatal: func(err error) { panic(err) }, Logger: hclog.NewNullLogger()}
	start := func() error {
		n, err := Open(o)
		if err != nil {
			return err
		}
		_, err = n.Opened(t.Context())
		return errors.Join(err, n.Close())
	}
	if err := start(); err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"log", "group-1"} {
		path := filepath.Join(o.Dir, part)
		if err := os.Rename(path, path+"-aside"); err != nil {
			t.Fatal(err)
		}
		if err := start(); err == nil || !strings.Contains(err.Error(), "wipe") {
			t.Errorf("without %s: %v", part, err)
		}
		if err := os.Symlink(part, path); err != nil { // to itself: as unreadable as on a broken disk
			t.Fatal(err)
		}
		if err := start(); err == nil || strings.Contains(err.Error(), "wipe") {
			t.Errorf("with a %s that can't be read: %v", part, err)
		}
		if err := errors.Join(os.Remove(path), os.Rename(path+"-aside", path)); err != nil {
			t.Fatal(err)
		}
	}
	if err := start(); err != nil {
		t.Error(err)
	}
}

// TestJoinWithoutRoom: a node that can't open its part of the control group, because its disk is
// full, ends instead of waiting for ever for what nobody will do.
func TestJoinWithoutRoom(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		reported := make(chan error, 1)
		startClusterWith(t, 3, func(i int, o *Options) {
			var asked atomic.Bool
			o.Files = func(group uint32, dir string) (*store.Files, error) {
				if i == 2 && group == core.ControlGroup && !asked.Swap(true) {
					return nil, unix.ENOSPC
				}
				return store.OpenFiles(dir, false, o.Logger)
			}
			if i == 2 {
				o.Fatal = func(err error) { reported <- err }
			}
		})
		select {
		case err := <-reported:
			if !errors.Is(err, unix.ENOSPC) {
				t.Error(err)
			}
		case <-time.After(10 * time.Second):
			t.Error("nothing was reported")
		}
	})
}

// TestNotWhereItWas: a node that isn't where its cluster has known it is found, and says so as long as it is alone; and
// of two processes with the same data one ends.
func TestNotWhereItWas(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("the cluster serves", c.serves)
		c.stop(0)
		c.stop(1)
		c.stop(2)
		copied := t.TempDir()
		if err := os.CopyFS(copied, os.DirFS(c.opts[1].Dir)); err != nil {
			t.Fatal(err)
		}

		before, logger := c.opts[1].Self.PeerAddr(), c.opts[1].Logger
		c.opts[1].Self.PeerPort = freePort(t)
		said := make(chan string, 100)
		c.opts[1].Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: lines(said)})
		fatal := make(chan error, 1)
		ends := func(err error) {
			select {
			case fatal <- err:
			default: // the other one has noticed, too
			}
		}
		c.opts[1].Fatal = ends
		c.start(1)
		for wait := time.After(time.Minute); ; {
			select {
			case line := <-said:
				if !strings.Contains(line, "address has changed, and it has not found a majority") {
					continue
				}
				if !strings.Contains(line, before) {
					t.Error(line)
				}
			case <-wait:
				t.Error("nobody says that the node has moved")
			}
			break
		}
		c.opts[1].Logger = logger
		c.start(0)
		c.wait("two nodes elect a leader", func() bool {
			control := c.nodes[0].Control()
			if control == nil {
				return false
			}
			id, _ := control.Leader()
			return id != ""
		})

		// The copy knows only where the node was before.
		double := c.opts[2]
		double.Dir = copied
		double.Fatal = ends
		n, err := Open(double)
		if err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-fatal:
			if !strings.Contains(err.Error(), "another process") {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			t.Error("a node runs twice")
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// lines is a writer that passes on what a logger writes; nobody need read it.
type lines chan string

func (l lines) Write(b []byte) (int, error) {
	select {
	case l <- string(b):
	default:
	}
	return len(b), nil
}
