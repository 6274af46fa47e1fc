package sim

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// counters are numbers that clients raise by one, and how often that was acknowledged, or may have happened.
type counters struct {
	c    *cluster
	stop chan struct{}
	wg   sync.WaitGroup

	mu      sync.Mutex
	acked   map[string]int
	unknown map[string]int
	broken  int // transactions whose watched key had changed
}

// TestCounters raises counters under random faults, by INCR and by a transaction that sets what it has read from a watched key. In
// the end each is as high as was acknowledged, and no higher than that and what isn't known.
func TestCounters(t *testing.T) {
	for _, plain := range []bool{false, true} {
		t.Run(fmt.Sprint("plain=", plain), func(t *testing.T) {
			seed := *seedFlag
			if seed == 0 {
				seed = seeds.New(t)
			}
			t.Logf("seed %d (-sim.seed=%d)", seed, seed)
			synctest.Test(t, func(t *testing.T) { counterRun(t, seed, plain) })
		})
	}
}

func counterRun(t *testing.T, seed uint64, plain bool) {
	c := newCluster(t, 3, seed, func(_ int, o *node.Options) {
		o.Group = smallSnapshots
		if plain {
			o.Plain, o.InitialGroups = true, 1
		}
	})
	defer c.close()
	c.wait("all slots served", time.Minute, c.served)
	x := &counters{c: c, stop: make(chan struct{}), acked: map[string]int{}, unknown: map[string]int{}}
	for id := range 8 {
		r := rand.New(rand.NewPCG(seed, uint64(id)+200))
		x.wg.Go(func() { x.client(r, plain) }) // ends with x.stop
	}
	for end := time.Now().Add(*timeFlag); time.Now().Before(end); {
		time.Sleep(time.Duration(200+c.rng.IntN(1000)) * time.Millisecond)
		undo := c.fault()
		time.Sleep(time.Duration(100+c.rng.IntN(2000)) * time.Millisecond)
		undo()
	}
	c.wait("calm after the faults", time.Minute, c.served)
	close(x.stop)
	x.wg.Wait()
	total := 0
	for key, acked := range x.acked {
		got := ""
		c.wait("a counter is read", time.Minute, func() bool { got = c.anywhere("GET", key); return got != "" })
		n, _ := strconv.Atoi(parse(got)) // a missing key is 0
		if most := acked + x.unknown[key]; n < acked || n > most {
			t.Errorf("%s is %d: %d were acknowledged, %d more may have happened", key, n, acked, most-acked)
		}
		total += acked
	}
	t.Logf("%d acknowledged, %d transactions broken", total, x.broken)
	if total < 500 || !plain && x.broken == 0 {
		flaky.Errorf(t, "too little has happened: that proves nothing")
	}
}

func (x *counters) client(r *rand.Rand, plain bool) {
	at := r.IntN(len(x.c.members))
	for {
		select {
		case <-x.stop:
			return
		case <-time.After(time.Duration(5+r.IntN(40)) * time.Millisecond):
		}
		n, key := x.c.nodeAt(at), fmt.Sprint("counter", r.IntN(4))
		if n == nil {
			at = r.IntN(len(x.c.members))
			continue
		}
		var reply string
		var redirected bool
		var err error
		if plain || r.IntN(3) == 0 {
			reply, redirected, err = do(n, "INCR", key)
		} else {
			reply, redirected, err = x.transaction(n, key, r)
		}
		x.mu.Lock()
		switch {
		case redirected:
			at = x.c.leaderIndex(reply, r)
		case err != nil && strings.Contains(err.Error(), "in flight"):
			x.unknown[key]++
			at = r.IntN(len(x.c.members))
		case err != nil:
			at = r.IntN(len(x.c.members))
		case reply == "*-1\r\n":
			x.broken++
		default:
			x.acked[key]++
		}
		x.mu.Unlock()
	}
}

// transaction is WATCH, GET, MULTI, SET, EXEC at the node that leads the key's group. The client may take its time before EXEC, in
// which others lead.
func (x *counters) transaction(n *node.Node, key string, r *rand.Rand) (reply string, redirected bool, err error) {
	slot := int(hashslot.Of([]byte(key)))
	g, redirect := n.Router.Route(slot)
	if g == nil {
		return redirect, true, nil
	}
	w := &fsm.Watch{}
	if err := g.Watch(w, 0, [][]byte{[]byte(key)}); err != nil {
		return "", false, store.ErrNotLeader // nothing was written
	}
	defer g.Unwatch(w)
	reply, redirected, err = do(n, "GET", key)
	if err != nil || redirected {
		return reply, redirected, err
	}
	if r.IntN(20) == 0 {
		time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
	}
	was, _ := strconv.Atoi(parse(reply)) // a missing key is 0
	reply, err = setWatched(g, w, key, strconv.Itoa(was+1))
	return reply, strings.HasPrefix(reply, "-"), err
}

// setWatched is MULTI, SET, EXEC of a client that watches something.
func setWatched(g interface{ Do(*fsm.Unit) error }, w *fsm.Watch, key, value string) (reply string, err error) {
	slot := int(hashslot.Of([]byte(key)))
	set := fsm.Op{Cmd: byName["SET"], Slot: slot, Args: [][]byte{[]byte("SET"), []byte(key), []byte(value)}}
	out := &resp.Writer{Proto: 2}
	err = g.Do(&fsm.Unit{Reply: out, Ops: []fsm.Op{{Tx: []fsm.Op{set}, Watch: w, Slot: slot}}})
	return string(out.Buf), err
}
