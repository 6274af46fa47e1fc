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

// TestFaults: transactions and reads over three groups while nodes and links fail, leaders change, slots move, and answers are
// lost. In the end one serial order explains all answers, nothing is lent, and nobody owes anything.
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
	case err != nil:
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
		switch w.chance(6) {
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
	c.settled()
	w.check(c.nodes[0].l)
}

// shorter is a third of a time for the race detector, which takes ten times as long.
func shorter(d time.Duration) time.Duration {
	if testing.Short() {
		return d / 3
	}
	return d
}
