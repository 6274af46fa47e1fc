package regions

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/internal/slab"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

const (
	secret   = "the secret of these regions"
	patience = 90 * time.Second
)

// gate passes connections on to the nodes of a region in turn.
type gate struct {
	listener net.Listener
	to       atomic.Pointer[[]string]
	next     atomic.Uint32
	delay    atomic.Int64 // of what passes
	silent   atomic.Bool  // nothing passes, and nobody is told
	stalled  atomic.Bool  // replication does not pass, but forwarded commands and heartbeats do
	narrow   atomic.Bool  // a connection stalls at its first message of more than 800 bytes
	stuck    atomic.Int32 // how many forwarded commands that has hit

	mu    sync.Mutex
	conns map[net.Conn]bool
}

func newGate(t *testing.T) *gate {
	l, err := simulation.Listen()
	if err != nil {
		t.Fatal(err)
	}
	g := &gate{listener: l, conns: map[net.Conn]bool{}}
	t.Cleanup(func() { l.Close(); g.drop() })
	go func() { // Ends with the listener.
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go g.pass(c) // Ends with the connection.
		}
	}()
	return g
}

func (g *gate) addr() string { return g.listener.Addr().String() }

func (g *gate) pass(in net.Conn) {
	defer in.Close()
	to := g.to.Load()
	if to == nil {
		return
	}
	out, err := simulated.Dial(context.Background(), &net.Dialer{Timeout: time.Second}, "tcp", (*to)[int(g.next.Add(1))%len(*to)])
	if err != nil {
		return
	}
	defer out.Close()
	g.mu.Lock()
	g.conns[in] = true
	g.mu.Unlock()
	var replicates atomic.Bool
	var replies sync.WaitGroup
	replies.Go(func() { g.copy(in, out, &replicates); in.Close() }) // Ends with the connections.
	g.copy(out, in, &replicates)
	if tcp, ok := out.(*net.TCPConn); ok && tcp.CloseWrite() == nil { // The caller may still be reading.
		replies.Wait()
	}
	g.mu.Lock()
	delete(g.conns, in)
	g.mu.Unlock()
}

// copy passes one direction of a connection on. replicates says whether its last call asks for data.
func (g *gate) copy(to io.Writer, from io.Reader, replicates *atomic.Bool) {
	for b, lost := make([]byte, 64<<10), false; ; {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		if call := []byte("CALL\r\n$"); bytes.Contains(b[:n], call) {
			replicates.Store(bytes.Contains(b[:n], append(call, "3\r\nask\r\n"...)))
		}
		if !lost && n > 800 && g.narrow.Load() {
			if lost = true; !replicates.Load() {
				g.stuck.Add(1)
			}
		}
		if lost = lost || g.silent.Load() || g.stalled.Load() && replicates.Load(); lost {
			continue
		}
		time.Sleep(time.Duration(g.delay.Load()))
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

// drop ends the connections that there are.
func (g *gate) drop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c := range g.conns {
		c.Close()
	}
}

// shut has nothing pass, or with false everything again.
func (g *gate) shut(on bool) {
	if g.silent.Store(on); !on {
		g.drop()
	}
}

// region is a server in plain mode.
type region struct {
	*harness.Cluster
	t     *testing.T
	name  string
	gate  *gate
	clock string // the file that says by how much its clock is ahead
}

func start(t *testing.T, name string, nodes int, args ...string) *region {
	t.Helper()
	return startBinary(t, "", name, nodes, args...)
}

// startBinary is like start, but runs the given program unless it is empty.
func startBinary(t *testing.T, binary, name string, nodes int, args ...string) *region {
	t.Helper()
	r := &region{t: t, name: name, gate: newGate(t), clock: filepath.Join(t.TempDir(), "clock")}
	var env []string
	if !harness.Simulated() { // Simulated servers share one clock.
		env = []string{"QUORATE_FAULT_CLOCK=" + r.clock}
	}
	r.Cluster = harness.New(t, harness.Options{Kind: answering{harness.Quorate{Plain: nodes > 1}}, Nodes: nodes, Loopback: true,
		Binary: binary,
		Env:    env,
		Args:   append([]string{"--quorate-region-secret", secret, "--quorate-region-addresses", r.gate.addr(), "--enable-debug-command", "yes"}, args...)})
	addrs := r.Addrs()
	r.gate.to.Store(&addrs)
	return r
}

// answering is a server that is ready when it says anything about regions: one that joins serves only when it is reached.
type answering struct{ harness.Quorate }

// Ready implements harness.Kind.
func (answering) Ready(ctx context.Context, addr string) error {
	_, err := wire.Once(ctx, addr, patience, "REGIONS")
	return err
}

// text returns a reply in one line.
func text(r wire.Reply) string {
	switch {
	case r.Null:
		return "nil"
	case r.IsError():
		return "-" + string(r.Str)
	case !r.IsAggregate():
		return string(r.Str)
	}
	all := make([]string, len(r.Elems))
	for i, e := range r.Elems {
		all[i] = text(e)
	}
	return "[" + strings.Join(all, " ") + "]"
}

// client is a connection of a test.
type client struct {
	t *testing.T
	*wire.Conn
}

func (r *region) client(node int) client {
	r.t.Helper()
	c, err := wire.Dial(context.Background(), r.Addr(node), patience)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { c.Close() })
	return client{r.t, c}
}

// words splits a command at spaces. In a word "~" stands for one, and "|" for a new line.
func words(line string) []string {
	all := strings.Fields(line)
	for i, w := range all {
		all[i] = strings.NewReplacer("~", " ", "|", "\n").Replace(w)
	}
	return all
}

func (c client) receive() string {
	c.t.Helper()
	r, err := c.Receive()
	if err != nil && !r.IsError() {
		c.t.Fatal(err)
	}
	return text(r)
}

func (c client) send(line string) {
	c.t.Helper()
	if c.Send(words(line)...); c.Flush() != nil {
		c.t.Fatalf("%s can't be sent", line)
	}
}

// must sends commands, each of which is followed by what its reply begins with.
func (c client) must(pairs ...string) {
	c.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		c.send(pairs[i])
		if got := c.receive(); !strings.HasPrefix(got, pairs[i+1]) {
			c.t.Fatalf("%.200s: %.300s, and not %s", pairs[i], got, pairs[i+1])
		}
	}
}

// ask sends a command to the first node that answers.
func (r *region) ask(line string) (reply wire.Reply, err error) {
	for _, addr := range r.Addrs() {
		if reply, err = wire.Once(context.Background(), addr, patience, words(line)...); err == nil || reply.IsError() {
			break
		}
	}
	return reply, err
}

func until(t *testing.T, what string, done func() error) {
	t.Helper()
	poll.NoError(t, patience, what, done)
}

// await sends a command until its reply begins with want. An empty want accepts any reply that is
// not an error.
func (r *region) await(line, want string) {
	r.t.Helper()
	until(r.t, line+" at "+r.name, func() error {
		reply, err := r.ask(line)
		if got := text(reply); !strings.HasPrefix(got, want) || err != nil && !reply.IsError() || want == "" && reply.IsError() {
			return errors.Join(err, fmt.Errorf("%.300s, and not %s", got, want))
		}
		return nil
	})
}

func fieldsOf(r wire.Reply) map[string]wire.Reply {
	all := map[string]wire.Reply{}
	for i := 0; i+1 < len(r.Elems); i += 2 {
		all[string(r.Elems[i].Str)] = r.Elems[i+1]
	}
	return all
}

// status returns what REGIONS says, as "only-here" and "us.lacks".
func (r *region) status() (map[string]string, error) {
	reply, err := r.ask("REGIONS")
	all := map[string]string{}
	for name, value := range fieldsOf(reply) {
		all[name] = text(value)
		for _, one := range value.Elems {
			if name == "homes" {
				all["home-of-"+text(fieldsOf(one)["pattern"])] = text(fieldsOf(one)["region"])
				continue
			}
			for field, its := range fieldsOf(one) {
				all[text(fieldsOf(one)["name"])+"."+field] = text(its)
			}
		}
	}
	return all, err
}

// shows waits until REGIONS has some values, such as "us.lacks=0".
func (r *region) shows(wanted ...string) {
	r.t.Helper()
	until(r.t, "REGIONS at "+r.name, func() error {
		all, err := r.status()
		for _, w := range wanted {
			if name, value, _ := strings.Cut(w, "="); all[name] != value {
				return errors.Join(err, fmt.Errorf("no %s in %s", w, all["regions"]))
			}
		}
		return nil
	})
}

func (r *region) number(name string) int {
	r.t.Helper()
	all, err := r.status()
	n, err2 := strconv.Atoi(all[name])
	if err != nil || err2 != nil {
		r.t.Fatalf("%s of %v: %v", name, all, err)
	}
	return n
}

// equal waits until all nodes of some regions have the same data.
func equal(all ...*region) {
	all[0].t.Helper()
	until(all[0].t, "the regions are equal", func() error {
		digests := map[string][]string{}
		for _, r := range all {
			for _, addr := range r.Addrs() {
				reply, err := wire.Once(context.Background(), addr, patience, "DEBUG", "DIGEST")
				if err != nil {
					return fmt.Errorf("%s: %w", r.name, err)
				}
				digests[text(reply)] = append(digests[text(reply)], r.name)
			}
		}
		if len(digests) > 1 {
			return fmt.Errorf("%v", digests)
		}
		return nil
	})
}

// part shuts the gates of some regions, or opens them.
func part(on bool, all ...*region) {
	for _, r := range all {
		r.gate.shut(on)
	}
}

// pair returns a home, and a copy that has its data.
func pair(t *testing.T, homeNodes, copyNodes int) (eu, us *region) {
	t.Helper()
	eu, us = start(t, "eu", homeNodes), start(t, "us", copyNodes)
	eu.await("REGIONS CREATE eu", "OK")
	us.await("REGIONS JOIN us "+eu.gate.addr(), "OK")
	us.await("DBSIZE", "0")
	return eu, us
}

func (r *region) divide(shards int) {
	r.t.Helper()
	until(r.t, "shards", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		return r.Divide(ctx, shards)
	})
}

// needsClocks skips a test that moves clocks if the server is one that has no hook for it.
func needsClocks(t *testing.T) {
	t.Helper()
	if !slab.Poison {
		t.Skip("only the server that is built with the tag hooks has a clock that can be moved")
	}
}

// setClock has the clock of a region's groups be ahead of the machine's. By it they stamp writes, keep pieces and let keys expire.
func (r *region) setClock(ahead time.Duration) {
	r.t.Helper()
	next := r.clock + ".next" // the server never reads half a number
	if err := errors.Join(os.WriteFile(next, fmt.Append(nil, ahead.Milliseconds()), 0o600), os.Rename(next, r.clock)); err != nil {
		r.t.Fatal(err)
	}
}
