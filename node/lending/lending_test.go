package lending

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/poll"
)

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

// settled waits until nothing is lent or owed.
func (c *fakeCluster) settled() {
	c.t.Helper()
	poll.NoError(c.t, time.Minute, "no locks or write-backs remain", func() error {
		left := 0
		for _, g := range c.groups {
			left += len(led{g, nil}.Loans()) + len(led{g, nil}.Debts())
		}
		if left == 0 {
			return nil
		}
		return fmt.Errorf("%d loans and debts are left", left)
	})
}

// idle waits until the nodes keep nothing for transactions and reads. All clients must have ended.
func (c *fakeCluster) idle() {
	c.t.Helper()
	c.settled()
	for _, n := range c.nodes {
		poll.NoError(c.t, time.Minute, "node "+n.name+" is idle", func() error {
			l := n.l
			for _, mu := range []*sync.Mutex{&l.rejected.mu, &l.serving.mu, &l.batcher.mu} {
				mu.Lock()
				defer mu.Unlock()
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			for what, count := range map[string]int{
				"transactions": len(l.ours), "lock requests": len(l.pendingLocks), "queued locks": len(l.serving.queues),
				"recoverers": len(l.recoverers), "rejected": l.rejected.count, "claims": len(l.batcher.claims),
				"batches": len(l.running), "turns": len(l.backlogged), "bytes of values": int(l.values.Load()),
				"bytes of own reads": int(l.ownReads.Used()), "bytes of served reads": int(l.servedReads.Used()),
			} {
				if count != 0 {
					return fmt.Errorf("%s: %d", what, count)
				}
			}
			return nil
		})
	}
}

// TestCommands: commands over several groups do what they do on one.
func TestCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		checkCommands(t, func(i int) *Coordinator { return c.nodes[i%3].l })
		c.settled()
	})
}

// checkCommands runs commands with keys of three groups, by turns on all nodes.
func checkCommands(t *testing.T, at func(i int) *Coordinator) {
	for i, step := range []struct{ lines, want string }{
		{"MSET a 1 b 2 c 3 d 4 e 5", "+OK"},
		{"MGET a b c d e f", "*6 $1 1 $1 2 $1 3 $1 4 $1 5 $-1"},
		{"EXISTS a b f", ":2"},
		{"EVAL return{redis.call('incr',KEYS[1]),redis.call('incrby',KEYS[2],7)} 2 a b", "*2 :2 :9"},
		{"MGET a b", "*2 $1 2 $1 9"},
		{"EVAL_RO return{redis.call('get',KEYS[1]),redis.call('get',KEYS[2])} 2 a b", "*2 $1 2 $1 9"},
		{"RENAME a g", "+OK"},
		{"MGET a g", "*2 $-1 $1 2"},
		{"COPY g h", ":1"},
		{"RPUSH l 3 1 2", ":3"},
		{"SORT l STORE m", ":3"},
		{"LMOVE m n LEFT LEFT", "$1 1"},
		{"BLMOVE m n LEFT LEFT 0", "$1 2"},
		{"MSETNX x 1 a 1 b 1", ":0"},
		{"SINTER a l", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
		{"DEL b c d e g h l m n", ":9"},
		{"INCR a;INCR b;GET a;GET c", "*4 :1 :1 $1 1 $-1"},
		{"GET a;GET b", "*2 $1 1 $1 1"},
		{"SET a x;LPUSH b x", "*2 +OK -WRONGTYPE Operation against a key holding the wrong kind of value"},
		{"SETEX c 100 v;EXPIRE a 50;TTL c;TTL a", "*4 +OK :1 :100 :50"},
		{"TTL a;TTL c;TTL b", "*3 :50 :100 :-1"},
		{"DEL c;RPUSH c 1 2;SET a 5;INCR a;TTL a;GET b", "*6 :1 :2 +OK :6 :-1 $1 1"},
		{"EXISTS a b c;MSETNX c 1 z 1;LRANGE c 0 -1;TOUCH a b z", "*4 :3 :0 *2 $1 1 $1 2 :2"},
		{"SET a 1 NX;SET c 2 XX;SET b 3 KEEPTTL", "*3 $-1 +OK +OK"},
		{"TOUCH a b c", ":3"},
		{"MGET a b c", "*3 $1 6 $1 3 $1 2"},
		{"STRLEN a;LLEN a;MGET b a;TYPE c;OBJECT ENCODING b;LRANGE z 0 -1;EXISTS a b z;GETRANGE c 0 0",
			"*8 :1 -WRONGTYPE Operation against a key holding the wrong kind of value *2 $1 3 $1 6 +string $3 int *0 :2 $1 2"},
	} {
		if got := run(at(i), strings.Split(step.lines, ";")...); got != step.want {
			t.Errorf("%s: %s, not %s", step.lines, got, step.want)
		}
	}
}

// TestPaymentsLost: a home that loses the lead for a moment, just when it hears that a lender has its keys, forgets its debt all the same.
func TestPaymentsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		for _, g := range c.groups {
			g.forgetful = 2
		}
		checkCommands(t, func(i int) *Coordinator { return c.nodes[i%3].l })
		c.settled()
	})
}

// TestResentRequestRunsOnce checks that a transaction is not repeated if its request may have been
// sent twice, as those of read-only replicas are. The second one finds it decided.
func TestResentRequestRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		for _, g := range c.groups {
			g.resent = true
		}
		script := command("EVAL", "redis.call('incr',KEYS[1]) redis.call('incr',KEYS[2])", "2", "a", "b")
		u := &fsm.Unit{Ops: []fsm.Op{script}, Reply: &resp.Writer{Proto: 2}, ReadOnly: true}
		if err := c.nodes[0].l.Do(u); !errors.Is(err, store.ErrUncertain) {
			t.Errorf("the script returned %v", err)
		}
		for _, g := range c.groups {
			g.resent = false
		}
		if got := run(c.nodes[0].l, "MGET a b"); got != "*2 $1 1 $1 1" {
			t.Errorf("the counters are %s", got)
		}
		c.settled()
	})
}

// TestWatch: EXEC replies null if a watched key has changed, in whichever group it is.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		checkWatch(t, func(i int) *Coordinator { return c.nodes[i].l }, func(i int, w *fsm.Watch, key string) { c.nodes[i].watch(w, key) })
		c.settled()
	})
}

// checkWatch has sessions of all nodes watch keys of all groups.
func checkWatch(t *testing.T, at func(i int) *Coordinator, watch func(i int, w *fsm.Watch, key string)) {
	for i := range 3 {
		for _, changed := range []string{"", "a", "b", "c", "d"} {
			for _, lines := range []string{"SET a 1;SET b 1", "GET a;GET b"} {
				run(at(0), "MSET a 0 b 0 c 0 d 0")
				w := &fsm.Watch{}
				for _, k := range []string{"a", "b", "c", "d"} {
					watch(i, w, k)
				}
				want := map[string]string{"SET a 1;SET b 1": "*2 +OK +OK", "GET a;GET b": "*2 $1 0 $1 0"}[lines]
				if changed != "" {
					run(at(0), "SET "+changed+" x")
					want = "*-1"
				}
				u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Ops: []fsm.Op{{Watch: w, Slot: -1}}}
				for line := range strings.SplitSeq(lines, ";") {
					u.Ops[0].Tx = append(u.Ops[0].Tx, command(strings.Fields(line)...))
				}
				if err := at(i).Do(u); err != nil || readable(u.Reply.Buf) != want {
					t.Errorf("at node %d %s after a change of %q: %s, %v, not %s", i, lines, changed, readable(u.Reply.Buf), err, want)
				}
			}
		}
	}
}

// TestBlocked: clients that are blocked on keys of several groups get one element each.
func TestBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		var clients []*waiting
		for i := range 20 {
			clients = append(clients, await(c.nodes[i%3].l, "BLPOP a b c 0"))
		}
		synctest.Wait()
		want := map[string]bool{}
		for i := range clients {
			key, element := string(rune('a'+i%3)), fmt.Sprint(10+i)
			run(c.nodes[0].l, "RPUSH "+key+" "+element)
			want[fmt.Sprint(fsm.Served, " *2 $1 ", key, " $2 ", element, " <nil>")] = true
		}
		for _, w := range clients {
			if got := w.result(); want[got] {
				delete(want, got)
			} else {
				t.Errorf("a client got %s", got)
			}
		}
		c.settled()
	})
}
