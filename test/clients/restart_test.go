package clients

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

var restarts = flag.Int("restarts", 3, "how many nodes the tests of planned restarts restart, one after the other")

// mostGap is when a planned restart counts as broken: some hundred times what is normal, as test machines are slow.
const mostGap = 10 * time.Second

// pulse is one client's way of reading and writing a key all the time.
type pulse struct {
	name string
	do   func(n int) error // one write, and one read of it
	last time.Time         // of the last success

	mu      sync.Mutex
	longest time.Duration // without a success, since take
	errs    map[string]int
	done    int
}

// beat runs until ctx ends.
func (p *pulse) beat(ctx context.Context) {
	p.last = time.Now()
	for n := 1; ctx.Err() == nil; n++ {
		err := p.do(n)
		p.mu.Lock()
		if now := time.Now(); err == nil {
			p.longest, p.last = max(p.longest, now.Sub(p.last)), now
			p.done++
		} else {
			p.errs[err.Error()]++
		}
		p.mu.Unlock()
		time.Sleep(2 * time.Millisecond) // so that clients don't take the processors from the servers
	}
}

// take returns the longest time without a success since the call before.
func (p *pulse) take() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	longest := p.longest
	p.longest = 0
	return longest
}

// pulses are several clients, in groups by name.
type pulses struct {
	all  []*pulse
	stop context.CancelFunc
	wg   sync.WaitGroup
	gaps map[string][]time.Duration
}

func (ps *pulses) add(name string, do func(n int) error) {
	ps.all = append(ps.all, &pulse{name: name, do: do, errs: map[string]int{}})
}

func (ps *pulses) start(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	ps.stop, ps.gaps = cancel, map[string][]time.Duration{}
	for _, p := range ps.all {
		ps.wg.Go(func() { p.beat(ctx) }) // ends with ctx; end waits
	}
	t.Cleanup(ps.end)
}

func (ps *pulses) end() {
	ps.stop()
	ps.wg.Wait()
}

// note adds the longest gap of each client since the call before to the distribution of its name.
func (ps *pulses) note() {
	longest := map[string]time.Duration{}
	for _, p := range ps.all {
		longest[p.name] = max(longest[p.name], p.take())
	}
	for name, gap := range longest {
		ps.gaps[name] = append(ps.gaps[name], gap)
	}
}

// report is log, and fails for errors.
func (ps *pulses) report(t *testing.T) {
	t.Helper()
	done := 0
	for _, p := range ps.all {
		done += p.done
		for text, n := range p.errs {
			t.Errorf("%s: %d times %s", p.name, n, text)
		}
	}
	ps.log(t)
	t.Logf("%d writes and reads", done)
	if done < 1000 {
		flaky.Errorf(t, "too few to prove anything")
	}
}

// log logs the distributions, and fails for gaps out of all proportion.
func (ps *pulses) log(t *testing.T) {
	t.Helper()
	var names []string
	for name := range ps.gaps {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		g := ps.gaps[name]
		slices.Sort(g)
		t.Logf("%-24s longest gap of each step: median %v, max %v, all %v", name, round(g[len(g)/2]), round(g[len(g)-1]), rounded(g))
		if g[len(g)-1] > mostGap {
			flaky.Errorf(t, "%s had no service for %v", name, g[len(g)-1])
		}
	}
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond) }

func rounded(all []time.Duration) (out []time.Duration) {
	for _, d := range all {
		out = append(out, round(d))
	}
	return out
}

// writeAndRead is a pulse's work through go-redis.
func writeAndRead(c redis.Cmdable, key string) func(int) error {
	return func(n int) error {
		if err := c.Set(context.Background(), key, n, 0).Err(); err != nil {
			return fmt.Errorf("SET: %w", err)
		}
		got, err := c.Get(context.Background(), key).Int()
		if err != nil {
			return fmt.Errorf("GET: %w", err)
		}
		if got != n {
			return fmt.Errorf("%s is %d, want %d", key, got, n)
		}
		return nil
	}
}

// direct is a client that knows one address for its key, follows redirects at once, and never repeats anything else: what
// it sees is the server alone.
type direct struct {
	key   string
	addr  string
	conns map[string]*wire.Conn
}

func (d *direct) say(args ...string) (wire.Reply, error) {
	for range 16 {
		c := d.conns[d.addr]
		if c == nil {
			var err error
			if c, err = wire.Dial(context.Background(), d.addr, 10*time.Second); err != nil {
				return wire.Reply{}, errors.New("not connected")
			}
			d.conns[d.addr] = c
		}
		r, err := c.Do(args...)
		if err != nil {
			c.Close()
			delete(d.conns, d.addr)
			return r, fmt.Errorf("%s: the connection ended", args[0])
		}
		if to, ok := strings.CutPrefix(string(r.Str), "MOVED "); ok && r.IsError() {
			c.Close() // idle, it could end with its node unnoticed
			delete(d.conns, d.addr)
			_, d.addr, _ = strings.Cut(to, " ")
			continue
		}
		if r.IsError() {
			return r, fmt.Errorf("%s: %s", args[0], r.Str)
		}
		return r, nil
	}
	return wire.Reply{}, errors.New("redirected for ever")
}

func (d *direct) do(n int) error {
	if _, err := d.say("SET", d.key, fmt.Sprint(n)); err != nil {
		return err
	}
	r, err := d.say("GET", d.key)
	if err == nil && string(r.Str) != fmt.Sprint(n) {
		err = fmt.Errorf("%s is %s, want %d", d.key, r.Str, n)
	}
	return err
}

func (d *direct) close() {
	for _, c := range d.conns {
		c.Close()
	}
}

// keysOf returns a key of each master's group.
func keysOf(t *testing.T, masters []string) []string {
	t.Helper()
	keys := make([]string, len(masters))
	for n, left := 0, len(masters); left > 0; n++ {
		key := fmt.Sprint("restart:", n)
		for i := range keys {
			if r, err := wire.Once(t.Context(), masters[i], 5*time.Second, "GET", key); err == nil && r.Null && keys[i] == "" {
				keys[i] = key
				left--
			}
		}
	}
	return keys
}

// TestRollingRestart restarts the nodes of a cluster one after the other by SIGTERM, while go-redis with its default
// settings, and clients that follow redirects and repeat nothing, write and read keys of all nodes. Nobody sees an error.
func TestRollingRestart(t *testing.T) {
	long(t)
	rollingRestart(t, harness.New(t, harness.Options{}), 3)
}

// TestMastersReturn is TestRollingRestart for masters that have a replica each, which leads while they are away.
func TestMastersReturn(t *testing.T) {
	long(t)
	rollingRestart(t, harness.New(t, harness.Options{Kind: harness.Created{Replicas: 1}, Nodes: 6}), 3)
}

func rollingRestart(t *testing.T, c *harness.Cluster, masters int) {
	settled := func() error { return c.WaitLeaders(t.Context(), c.Addrs()[:masters]...) }
	if err := settled(); err != nil {
		t.Fatal(err)
	}
	library := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs()})
	defer library.Close()
	ps := &pulses{}
	for i, key := range keysOf(t, c.Addrs()[:masters]) {
		d := &direct{key: key, addr: c.Addr(i), conns: map[string]*wire.Conn{}}
		defer d.close()
		ps.add("server", d.do)
		ps.add("go-redis", writeAndRead(library, "{"+key+"}library"))
	}
	ps.start(t)
	defer ps.end() // before the clients are closed
	var calm, stopped, started pulsesOf
	for n := range *restarts {
		i := n % masters
		ps.note()
		time.Sleep(500 * time.Millisecond) // the machine's own pauses, to compare with
		calm.take(ps, "calm")
		began := time.Now()
		if err := c.Terminate(i); err != nil {
			t.Fatal(err)
		}
		exit := time.Since(began)
		time.Sleep(300 * time.Millisecond) // clients that look for the stopped node show it now
		stopped.take(ps, "SIGTERM")
		if err := errors.Join(c.Restart(i), c.WaitReady(t.Context()), settled()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(300 * time.Millisecond)
		started.take(ps, "return")
		t.Logf("restart %d: exit after %v", n, round(exit))
	}
	ps.end()
	ps.gaps = merge(calm, stopped, started)
	ps.report(t)
}

// pulsesOf are the gaps of one kind of step, by client.
type pulsesOf map[string][]time.Duration

// take notes the gaps since the last step under the name of this one.
func (p *pulsesOf) take(ps *pulses, step string) {
	if *p == nil {
		*p = pulsesOf{}
	}
	ps.gaps = map[string][]time.Duration{}
	ps.note()
	for name, g := range ps.gaps {
		(*p)[step+": "+name] = append((*p)[step+": "+name], g...)
	}
}

func merge(all ...pulsesOf) map[string][]time.Duration {
	out := map[string][]time.Duration{}
	for _, p := range all {
		for name, g := range p {
			out[name] = g
		}
	}
	return out
}
