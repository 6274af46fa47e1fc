package lending

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// waiting is a client's blocked command.
type waiting struct {
	*fsm.Waiter
	done  chan struct{}
	reply string // if it didn't wait
	err   error
}

// await has a client of a node send a command that may wait.
func await(l *Coordinator, line string) *waiting {
	w := &waiting{done: make(chan struct{})}
	w.Waiter = &fsm.Waiter{Wake: func() { close(w.done) }}
	u := &fsm.Unit{Ops: []fsm.Op{command(strings.Fields(line)...)}, Reply: &resp.Writer{Proto: 2}, Waiter: w.Waiter}
	w.err = l.Do(u)
	if w.err != nil || !w.Blocked() {
		w.reply = readable(u.Reply.Buf)
		close(w.done)
	}
	return w
}

func readable(reply []byte) string {
	return strings.ReplaceAll(strings.TrimSpace(string(reply)), "\r\n", " ")
}

// result waits for the end of the command.
func (w *waiting) result() string {
	select {
	case <-w.done:
	case <-time.After(5 * time.Minute):
		return "no end within five minutes"
	}
	if w.err != nil || !w.Blocked() {
		return fmt.Sprint(w.reply, w.err)
	}
	end, reply, err := w.Result()
	return fmt.Sprint(end, " ", readable(reply), " ", err)
}

// TestBlockedEnds: a blocked command ends with what is pushed, or when its session says so, and the next one in the line gets what
// comes then.
func TestBlockedEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		l := c.nodes[0].l
		served := func(reply string) string { return fmt.Sprint(fsm.Served, " ", reply, " <nil>") }
		check := func(w *waiting, want string) {
			t.Helper()
			if got := w.result(); got != want {
				t.Errorf("%s, not %s", got, want)
			}
		}
		waits := func(line string) *waiting {
			t.Helper()
			w := await(l, line)
			if !w.Blocked() {
				t.Fatalf("%s doesn't wait: %s", line, w.result())
			}
			return w
		}
		run(l, "RPUSH b there")
		check(await(l, "BLPOP a b c 0"), "*2 $1 b $5 there<nil>")
		run(l, "RPUSH a 1")
		run(l, "RPUSH c 3")
		run(l, "SET b text")
		check(await(l, "BLPOP c b a 0"), "*2 $1 c $1 3<nil>")
		check(await(l, "BLPOP c b a 0"), "-WRONGTYPE Operation against a key holding the wrong kind of value<nil>")
		check(await(l, "BLMPOP 0 3 c a b LEFT"), "*2 $1 a *1 $1 1<nil>")
		run(l, "DEL b")
		check(await(l, "BLPOP a b c x"), "-ERR timeout is not a float or out of range<nil>")

		arrived := time.Now()
		first := waits("BLPOP a b c 5")
		left := 5000 - time.Since(arrived).Milliseconds() // The timeout counts from the arrival.
		second, third := waits("BRPOP a b c 0"), waits("BLPOP a b c 0")
		if first.Timeout() != left || !first.IsElsewhere() {
			t.Errorf("it waits for %d ms", first.Timeout())
		}
		first.End(fsm.TimedOut)
		check(first, fmt.Sprint(fsm.TimedOut, "  <nil>"))
		third.End(fsm.Unblocked)
		check(third, fmt.Sprint(fsm.Unblocked, "  <nil>"))
		run(l, "RPUSH c x y")
		check(second, served("*2 $1 c $1 y"))
		run(l, "DEL c")

		move := waits("BLMOVE a b LEFT RIGHT 0")
		run(l, "RPUSH b other")
		run(l, "RPUSH a x")
		check(move, served("$1 x"))
		if got := run(l, "LRANGE b 0 -1"); got != "*2 $5 other $1 x" {
			t.Errorf("it has moved to %s", got)
		}
		zpop := waits("BZPOPMIN z y x 0")
		run(l, "ZADD y 3 member")
		check(zpop, served("*3 $1 y $6 member $1 3"))

		run(l, "XADD s 1-1 f old")
		read := waits("XREAD BLOCK 0 STREAMS s a1 $ $")
		run(l, "XADD s 2-1 f new")
		check(read, served("*1 *2 $1 s *1 *2 $3 2-1 *2 $1 f $3 new"))
		for _, key := range []string{"s", "a1"} {
			run(l, "XGROUP CREATE "+key+" g $ MKSTREAM")
		}
		grouped, gone := waits("XREADGROUP GROUP g c BLOCK 0 STREAMS s a1 > >"), waits("XREADGROUP GROUP g c BLOCK 0 STREAMS s a1 > >")
		run(l, "XADD a1 3-1 f new")
		check(grouped, served("*1 *2 $2 a1 *1 *2 $3 3-1 *2 $1 f $3 new"))
		if got := run(l, "DEL s"); got != ":1" {
			t.Errorf("the stream isn't gone: %s", got)
		}
		check(gone, served("-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option"))

		last := waits("BLPOP a b2 c 0")
		for _, g := range c.groups { // the next leaders know nothing of those who wait
			g.lead(c.nodes[(g.id+1)%3])
		}
		run(l, "RPUSH c late")
		check(last, served("*2 $1 c $4 late"))
		c.settled()
		end := waits("BLPOP a b2 c 0")
		c.nodes[0].close()
		if _, _, err := end.Result(); !errors.Is(err, store.ErrClosed) {
			t.Errorf("its node is closed: %v", err)
		}
	})
}

// TestBlockedOrder: of clients that wait for the same keys the first one is served first, whichever goroutine begins first.
func TestBlockedOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFake(t, 3, 3).nodes[0]
		l := n.l
		n.holdBack()
		first, second := await(l, "BLPOP a b c 0"), await(l, "BLPOP a b c 0")
		n.letGo()
		run(l, "RPUSH c 1")
		run(l, "RPUSH c 2")
		for i, w := range []*waiting{first, second} {
			if got, want := w.result(), fmt.Sprintf("%d *2 $1 c $1 %d <nil>", fsm.Served, i+1); got != want {
				t.Errorf("client %d: %s, not %s", i+1, got, want)
			}
		}
	})
}

// TestBlockedFaults: clients wait for elements of lists in several groups while nodes and links fail. None gets an element that
// another one has got, and in the end none waits while there is one.
func TestBlockedFaults(t *testing.T) {
	seed := *faultSeed
	if seed == 0 {
		seed = seeds.New(t)
	}
	t.Logf("again with: -fault-seed %d", seed)
	synctest.Test(t, func(t *testing.T) { blockedFaults(t, rand.New(rand.NewPCG(seed, 3))) })
}

func blockedFaults(t *testing.T, r *rand.Rand) {
	c := newReal(t, 3, 3)
	defer c.close()
	var mu sync.Mutex
	got := map[string]int{}
	uncertain := 0
	var clients sync.WaitGroup
	const elements = 300
	for i := range 12 {
		clients.Go(func() {
			for {
				w := await(c.node(i%3).l, "BLPOP a b c 0")
				reply := w.result()
				mu.Lock()
				if _, pair, served := strings.Cut(reply, "*2 "); served {
					got[strings.TrimSuffix(strings.Fields(pair)[3], "<nil>")]++
				} else if strings.Contains(reply, store.ErrUncertain.Error()) {
					uncertain++
				}
				mu.Unlock()
				if strings.Contains(reply, "end") {
					return
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
	push := func(key, element string) {
		for {
			reply := run(c.node(r.IntN(3)).l, "RPUSH "+key+" "+element)
			if strings.HasPrefix(reply, ":") {
				return
			}
			if reply == store.ErrUncertain.Error() && !strings.HasPrefix(element, "end") {
				return // it may be there
			}
		}
	}
	for i := range elements {
		push([]string{"a", "b", "c"}[r.IntN(3)], fmt.Sprint("e", i))
		time.Sleep(time.Duration(r.IntN(20)) * time.Millisecond)
		if i%50 == 49 {
			n := c.nodes[r.IntN(3)]
			if r.IntN(2) == 0 {
				n.kill()
				time.Sleep(time.Duration(r.IntN(1000)) * time.Millisecond)
				c.open(n.i)
			} else {
				c.net.Isolate(n.name)
				time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
				c.net.Rejoin(n.name)
			}
		}
	}
	done := make(chan struct{})
	go func() { // ends with the clients
		clients.Wait()
		close(done)
	}()
	for i := 0; ; i++ {
		push([]string{"a", "b", "c"}[r.IntN(3)], fmt.Sprint("end", i))
		select {
		case <-done:
			c.settled()
			for e, n := range got {
				if n > 1 && !strings.HasPrefix(e, "end") {
					t.Errorf("%d clients got %s", n, e)
				}
			}
			if len(got) < elements*3/4 {
				t.Errorf("clients got %d elements", len(got))
			}
			t.Logf("%d elements, %d answers of which nobody knows", len(got), uncertain)
			return
		case <-time.After(50 * time.Millisecond):
		}
		if i > 2000 {
			t.Fatal("clients wait while there are elements")
		}
	}
}

// TestAbandonedWaitExpires covers a node whose request to end a wait is lost.
func TestAbandonedWaitExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 2, 2)
		other := c.nodes[1]
		w := await(c.nodes[0].l, "BLPOP a b 0")
		synctest.Wait()
		other.mux.Handle(svcUnchanged, func(context.Context, string, []byte) ([]byte, error) { return nil, errRetry })
		w.End(fsm.Left)
		time.Sleep(time.Minute)
		other.l.serving.mu.Lock()
		defer other.l.serving.mu.Unlock()
		if n := len(other.l.serving.looks); n > 0 {
			t.Errorf("%d waits are left", n)
		}
	})
}

// TestNoPopForClientThatLeft disconnects a client while its command still reads the keys.
func TestNoPopForClientThatLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		l := c.nodes[0].l
		run(l, "RPUSH b job")
		for _, line := range []string{"BRPOP a b c 2", "BLMOVE b a LEFT LEFT 2"} {
			err := l.Do(&fsm.Unit{Ops: []fsm.Op{command(strings.Fields(line)...)}, Reply: &resp.Writer{Proto: 2},
				Waiter: &fsm.Waiter{}, Abandoned: func() bool { return true }})
			if left := run(l, "LLEN b"); !errors.Is(err, store.ErrAbandoned) || left != ":1" {
				t.Errorf("%s: the error is %v, and the list's length is %s", line, err, left)
			}
		}
		// A place in the queue would get its turn before the session has read the end of the connection.
		err := l.Do(&fsm.Unit{Ops: []fsm.Op{command("BRPOP", "a", "c", "2")}, Reply: &resp.Writer{Proto: 2},
			Waiter: &fsm.Waiter{Wake: func() {}}, Abandoned: func() bool { return true }})
		next := await(l, "BRPOP a c 0")
		run(l, "RPUSH c later")
		if got := next.result(); !errors.Is(err, store.ErrAbandoned) || !strings.Contains(got, "later") {
			t.Errorf("with empty lists, the error is %v, and the next client gets %q", err, got)
		}
	})
}

// TestNoPopAfterEndOfWait ends a wait whose turn has come, while its shard has no primary. The pop must
// not run after the election, because its client may have disconnected by then.
func TestNoPopAfterEndOfWait(t *testing.T) {
	for _, end := range []fsm.End{fsm.TimedOut, fsm.Left, fsm.Unblocked} {
		synctest.Test(t, func(t *testing.T) {
			c := newFake(t, 3, 3)
			l := c.nodes[0].l
			w := await(l, "BRPOP a b c 2")
			for _, g := range c.groups {
				g.slow = time.Second
			}
			run(l, "RPUSH b job")
			synctest.Wait()
			for _, g := range c.groups {
				g.lead(nil)
			}
			w.End(end)
			time.Sleep(3 * time.Second)
			for i, g := range c.groups {
				g.lead(c.nodes[i])
			}
			if got, left := w.result(), run(l, "LLEN b"); got != fmt.Sprint(end, "  <nil>") || left != ":1" {
				t.Errorf("after %v, the result is %q, and the list's length is %s", end, got, left)
			}
		})
	}
}
