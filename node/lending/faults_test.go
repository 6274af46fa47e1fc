package lending

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
)

var faultSeed = flag.Uint64("fault-seed", 0, "seed of TestFaults; 0 draws one")

// TestFaults: transactions and reads over three groups while nodes and links fail, leaders change,
// slots move, shards refuse, and answers are lost. In the end one serial order explains all
// answers, nothing is lent, and nobody owes anything.
func TestFaults(t *testing.T) {
	seed := *faultSeed
	if seed == 0 {
		seed = seeds.New(t)
	}
	t.Logf("again with: -fault-seed %d", seed)
	synctest.Test(t, func(t *testing.T) { faults(t, rand.New(rand.NewPCG(seed, 1)), shorter(6*time.Second)) })
}

// lists are keys of all three groups.
var lists = []string{"a", "b", "c", "d", "e", "f"}

// workload is clients that append to lists of several groups and read their lengths, until its end.
type workload struct {
	t       *testing.T
	end     time.Time
	clients sync.WaitGroup
	history history

	mu    sync.Mutex
	r     *rand.Rand
	lists map[*deed][]string
}

func newWorkload(t *testing.T, r *rand.Rand, length time.Duration) *workload {
	return &workload{t: t, r: r, end: time.Now().Add(length), lists: map[*deed][]string{}}
}

func (w *workload) chance(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.r.IntN(n)
}

// begin begins with clients of a node.
func (w *workload) begin(l *Coordinator, ended func() bool) {
	if w.chance(2) == 0 {
		l.large.threshold = 100 // lists of some length stay where they are
	}
	for range 5 {
		w.clients.Go(func() {
			for !ended() && time.Now().Before(w.end) {
				var keys []string
				for _, k := range lists {
					if w.chance(3) == 0 {
						keys = append(keys, k)
					}
				}
				if len(keys) > 0 {
					w.run(l, keys, w.chance(3) > 0)
				}
				time.Sleep(time.Duration(1+w.chance(20)) * time.Millisecond)
			}
		})
	}
}

// run has a client append to lists, or read their lengths.
func (w *workload) run(l *Coordinator, keys []string, appends bool) {
	d := w.history.begin(appends)
	w.mu.Lock()
	w.lists[d] = keys
	w.mu.Unlock()
	var ops []fsm.Op
	for _, k := range keys {
		if appends {
			ops = append(ops, command("RPUSH", k, fmt.Sprint(d.number)))
		} else {
			ops = append(ops, command("LLEN", k))
		}
	}
	u := &fsm.Unit{Ops: []fsm.Op{{Tx: ops, Slot: -1}}, Reply: &resp.Writer{Proto: 2}}
	switch err := l.Do(u); {
	case err == store.ErrUncertain:
		return
	case err != nil, u.Ops[0].Result.Status == fsm.Refused:
		d.refused = true
		return
	}
	lines := strings.Split(string(u.Reply.Buf), "\r\n")
	for i, k := range keys {
		length := 0
		if _, err := fmt.Sscanf(lines[1+i], ":%d", &length); err != nil {
			w.t.Errorf("%q", u.Reply.Buf)
			return
		}
		d.lengths[k] = length
	}
	w.history.end(d)
}

// check looks for a serial order of all that the clients have seen.
func (w *workload) check(l *Coordinator) {
	w.t.Helper()
	final := map[string][]string{}
	for _, k := range lists {
		// The last fault can still interrupt a read. Its error must not be parsed as the list.
		var reply string
		poll.True(w.t, retryLimit, "a reply for list "+k, func() bool {
			reply = run(l, "LRANGE "+k+" 0 -1")
			return reply != store.ErrUncertain.Error()
		})
		if !strings.HasPrefix(reply, "*") {
			w.t.Fatalf("cannot read list %s: %s", k, reply)
		}
		got := strings.Fields(reply)
		for i := 2; i < len(got); i += 2 {
			final[k] = append(final[k], got[i])
		}
	}
	w.history.check(w.t, final, func(d *deed) []string { return w.lists[d] })
}

func faults(t *testing.T, r *rand.Rand, length time.Duration) {
	c := newFake(t, 4, 3)
	w := newWorkload(t, r, length)
	var quiet atomic.Bool
	for _, g := range c.groups {
		g.lost = func() bool { return !quiet.Load() && w.chance(100) == 0 }
		g.flaky = func() bool { return !quiet.Load() && w.chance(30) == 0 }
	}
	for _, from := range c.nodes {
		for _, to := range c.nodes {
			if from != to {
				c.net.SetDelay(from.name, to.name, time.Millisecond, time.Millisecond)
			}
		}
		w.begin(from.l, from.isDead)
	}
	for time.Now().Before(w.end) {
		time.Sleep(time.Duration(50+w.chance(400)) * time.Millisecond)
		i := w.chance(len(c.nodes))
		n, other, g := c.nodes[i], c.nodes[(i+1)%len(c.nodes)], c.groups[w.chance(len(c.groups))]
		switch w.chance(7) {
		case 6:
			condition := []*bool{&g.backlog, &g.full, &g.paused}[w.chance(3)]
			g.set(condition, true)
			time.Sleep(time.Duration(w.chance(300)) * time.Millisecond)
			g.set(condition, false)
		case 5:
			first := w.chance(hashslot.Count)
			c.move(uint16(first), uint16(min(first+hashslot.Count/3, hashslot.Count-1)), g)
		case 0:
			g.lead(n)
		case 1:
			g.lead(nil)
			time.Sleep(time.Duration(w.chance(600)) * time.Millisecond)
			g.lead(n)
		case 2:
			c.net.Cut(n.name, other.name)
			time.Sleep(time.Duration(w.chance(1500)) * time.Millisecond)
			c.net.Heal(n.name, other.name)
		case 3:
			c.net.Reset(n.name, other.name)
		case 4:
			for _, g := range c.groups {
				if g.leads(n) {
					g.lead(nil)
				}
			}
			n.close()
			n = c.restart(i)
			for _, g := range c.groups {
				if g.leads(nil) {
					g.lead(other)
				}
			}
			w.begin(n.l, n.isDead)
		}
	}
	w.clients.Wait()
	quiet.Store(true)
	c.idle()
	w.check(c.nodes[0].l)
}

// TestDelaysAndLoad bounds what obstacles cost if no message is lost. Transactions retry at a
// limited rate, end soon after the obstacle, and release each lock promptly and once. Recovery
// would hide a fault here from TestFaults.
func TestDelaysAndLoad(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for range seeds.Rounds(120) {
		o := obstacles{clients: 1 + r.IntN(20), length: time.Duration(r.IntN(400)) * time.Millisecond,
			cut: r.IntN(3) == 0, backlog: r.IntN(2) == 0, paused: r.IntN(4) == 0, full: r.IntN(4) == 0, held: r.IntN(2) == 0}
		if r.IntN(6) == 0 {
			o = obstacles{clients: o.clients, length: oldLockAge + 2*lockScanInterval, slow: true}
		}
		if synctest.Test(t, o.run); t.Failed() {
			t.Fatalf("with %+v", o)
		}
	}
}

// obstacles describes a round of TestDelaysAndLoad. The clients have separate keys, in two shards
// whose primaries are other nodes.
type obstacles struct {
	clients int
	length  time.Duration // Of backlog, paused and slow.

	cut                         bool // The two primaries cannot reach each other.
	backlog, paused, full, slow bool // See fakeGroup.
	held                        bool // After half of length, a further client takes the lock on all keys.
}

func (o obstacles) run(t *testing.T) {
	const soon = 20 * time.Millisecond
	c := newFake(t, 3, 3)
	l, participant, home := c.nodes[0].l, c.groups[1], c.groups[2]
	for _, from := range c.nodes {
		for i, to := range c.nodes {
			if _, err := from.l.askTicks(c.groups[i].id); err != nil { // This connects the nodes.
				t.Fatal(err)
			}
			c.net.SetDelay(from.name, to.name, time.Millisecond, 0)
		}
	}
	if o.cut {
		c.net.Cut(home.leader.name, participant.leader.name)
		c.net.Reset(home.leader.name, participant.leader.name)
	}
	home.backlog, home.full, participant.paused = o.backlog, o.full, o.paused
	if o.slow {
		home.slow = o.length
	}
	end, want := time.Now().Add(o.length), map[bool]string{false: "*2 :1 :1", true: "-" + errFull}[o.full]
	transact := func(client int, held uint64, slack time.Duration) {
		u := &fsm.Unit{Ops: []fsm.Op{{Slot: -1}}, Reply: &resp.Writer{Proto: 2}, Held: held}
		for _, g := range []*fakeGroup{participant, home} {
			u.Ops[0].Tx = append(u.Ops[0].Tx, command("INCR", fmt.Sprintf("{%s}%d", keyIn(c.m.Load(), g.id), client)))
		}
		if err := l.Do(u); err != nil || readable(u.Reply.Buf) != want || time.Since(end) > slack {
			t.Errorf("client %d gets %q, %v, %v after the obstacle", client, u.Reply.Buf, err, time.Since(end))
		}
	}
	var clients sync.WaitGroup
	for i := range o.clients {
		clients.Go(func() { transact(i, 0, time.Duration(2+o.clients)*soon) })
	}
	if o.held {
		clients.Go(func() {
			time.Sleep(o.length / 2)
			c.held.Store(1)
			defer c.held.Store(0)
			transact(-1, 1, soon)
		})
	}
	time.Sleep(o.length)
	home.set(&home.backlog, false)
	participant.set(&participant.paused, false)
	clients.Wait()
	poll.True(t, soon, "the keys are unlocked", func() bool { return len(led{participant, nil}.Loans()) == 0 })
	c.idle()
	synctest.Wait()
	if n := home.rejections + participant.rejections; n > 4*o.clients+int(o.length/time.Millisecond) {
		t.Errorf("%d attempts were rejected", n)
	}
	if participant.unlocks != participant.lends || home.inquiries > 0 && !o.full {
		t.Errorf("%d locks, %d unlocks, %d requests for outcomes", participant.lends, participant.unlocks, home.inquiries)
	}
}

// TestContentionNeedsNoRecovery lets the clients of all nodes compete for keys without any fault. A
// transaction that gives way must release its locks itself.
func TestContentionNeedsNoRecovery(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	synctest.Test(t, func(t *testing.T) {
		c, w := newFake(t, 4, 4), newWorkload(t, r, shorter(3*time.Second))
		for _, from := range c.nodes {
			for _, to := range c.nodes {
				c.net.SetDelay(from.name, to.name, time.Millisecond, time.Millisecond)
			}
			w.begin(from.l, from.isDead)
		}
		w.clients.Wait()
		c.idle()
		for _, g := range c.groups {
			if g.inquiries > 0 {
				t.Errorf("shard %d was asked for %d outcomes", g.id, g.inquiries)
			}
		}
		for _, d := range w.history.done {
			if d.ended == 0 {
				t.Errorf("transaction %d has failed", d.number)
			}
		}
		w.check(c.nodes[0].l)
	})
}

// shorter is a third of a time for the race detector, which takes ten times as long.
func shorter(d time.Duration) time.Duration {
	if testing.Short() {
		return d / 3
	}
	return d
}
