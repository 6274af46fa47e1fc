package fsm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// This file plays the part of a primary towards its blocked clients, and checks the queues against
// a plain list of those clients in their order of arrival.

// blockedClient is a blocked command, or the place in the queues of one that runs on another node.
type blockedClient struct {
	line   string
	keys   []string
	target string // The destination of BLMOVE.
	kind   keyspace.Kind
	after  uint64 // The index of the last entry when it blocked, or 0 if it is remote.

	waiter *Waiter // Nil if it runs on another node.
	place  *Watch
	woken  int
	ends   End // How the test has ended the wait, if it has.
}

type waitModel struct {
	*rand.Rand
	t       *testing.T
	m       *Machine
	now     int64
	clients []*blockedClient
	locks   map[string]Across // By key, where "" stands for all keys.
	history []string
	served  int
}

// The first three keys hold lists or sorted sets, x a stream, and l a lease.
var waitKeys = []string{"a", "b", "c", "x", "l"}

// TestBlockedClients checks that clients are served in order, never from locked keys, and as soon
// as their keys are ready and unlocked.
func TestBlockedClients(t *testing.T) {
	r, served := rand.New(rand.NewPCG(seeds.New(t), 0)), 0
	for range 100 {
		w := &waitModel{Rand: r, t: t, m: newPair(t, Options{}).leader, now: scriptTime, locks: map[string]Across{}}
		steps := []func(){w.block, w.block, w.write, w.write, w.pushAhead, w.toggleLock, w.leave, w.serve}
		for range 150 {
			steps[r.IntN(len(steps))]()
			w.check()
		}
		w.serve()
		w.loseSlot(w.pick(waitKeys...))
		w.m.Waiting.Waiters().Drop(Deposed)
		for _, c := range w.clients {
			c.ends = Deposed
		}
		if w.check(); len(w.clients) > 0 {
			w.fail("%q has outlasted its primary", w.clients[0].line)
		}
		served += w.served
	}
	if served < 250 {
		t.Errorf("only %d clients were served", served)
	}
}

func (w *waitModel) fail(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s, after\n%s", fmt.Sprintf(format, args...), strings.Join(w.history[max(len(w.history)-30, 0):], ""))
}

func (w *waitModel) note(words ...any) { w.history = append(w.history, fmt.Sprintln(words...)) }

func (w *waitModel) pick(from ...string) string { return from[w.IntN(len(from))] }

func (w *waitModel) locked(keys ...string) bool {
	return w.locks[""].ID != "" || slices.ContainsFunc(keys, func(key string) bool { return w.locks[key].ID != "" })
}

func unitOf(ops ...Op) *Unit { return &Unit{Ops: ops, Reply: &resp.Writer{Proto: 2}} }

func (w *waitModel) commit(units ...*Unit) {
	entry := AppendHeader(nil, Header{Rules: rules.Newest, Time: w.now, Expire: len(waitKeys)})
	units = append([]*Unit{unitOf(LeaseClockReading(1, 0))}, units...)
	for _, u := range units {
		entry, _ = AppendUnit(entry, u, 0, w.now, w.m.Index())
	}
	if err := w.m.Apply(w.m.Index()+1, entry, units); err != nil {
		w.fail("%v", err)
	}
}

func (w *waitModel) read(line string) string {
	u := unitOf(opOf(line, 0))
	w.m.Read(u, w.now, 1)
	return string(u.Reply.Buf)
}

// tick advances the time so far that the next client arrives after all others, whatever its number.
func (w *waitModel) tick() {
	w.now += together + 1
	w.commit()
	w.m.Waiting.ComeDue(w.now)
}

// ready reports whether a key would end the wait of a client that is first in its queue.
func (w *waitModel) ready(c *blockedClient, key string) bool {
	e := w.m.ks.DB(0).Find(hashslot.Of([]byte(key)), []byte(key))
	switch {
	case !slices.Contains(c.keys, key) || w.locked(key, c.target):
		return false
	case key == "l":
		return e == nil
	case strings.Contains(c.line, "CLAIM") && strings.HasPrefix(w.read("XPENDING x g IDLE 20 - + 1"), "*1"):
		return true
	case strings.HasPrefix(c.line, "XREADGROUP"): // It also ends if the stream or the group is gone.
		return !strings.Contains(w.read("XINFO GROUPS x"), "lag\r\n:0\r\n")
	case e == nil || e.Kind() != c.kind:
		return false
	}
	return c.kind != keyspace.KindStream || e.Stream().LastID().MS > uint64(scriptTime+c.after)
}

// block sends a blocking command, with or without a log entry, or lines up a remote one.
func (w *waitModel) block() {
	a, b := w.pick(waitKeys[:3]...), w.pick(waitKeys[:3]...)
	c := []*blockedClient{
		{line: "BLPOP " + a + " 0", keys: []string{a}, kind: keyspace.KindList},
		{line: "BRPOP " + a + " " + b + " 0", keys: []string{a, b}, kind: keyspace.KindList},
		{line: "BLMPOP 0 2 " + a + " " + b + " LEFT COUNT 2", keys: []string{a, b}, kind: keyspace.KindList},
		{line: "BLMOVE " + a + " " + b + " LEFT RIGHT 0", keys: []string{a}, target: b, kind: keyspace.KindList},
		{line: "BZPOPMIN " + a + " " + b + " 0", keys: []string{a, b}, kind: keyspace.KindZSet},
		{line: fmt.Sprint("XREAD BLOCK 0 STREAMS x ", scriptTime+w.m.Index()), keys: []string{"x"}, kind: keyspace.KindStream},
		{line: "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS x >", keys: []string{"x"}, kind: keyspace.KindStream},
		{line: "XREADGROUP GROUP g c COUNT 1 BLOCK 0 CLAIM 20 STREAMS x >", keys: []string{"x"}, kind: keyspace.KindStream},
		{line: fmt.Sprintf("LEASE ACQUIRE l holder%d 9000 WAIT 9000", w.m.Index()), keys: []string{"l"}},
		{line: "remote " + a, keys: []string{a}, kind: keyspace.KindList, place: &Watch{Looks: true}},
	}[w.IntN(10)]
	if c.keys[0] != "l" { // A lease goes to its clients in their exact order of arrival.
		w.tick()
	}
	if w.serve(); w.locked(c.keys...) || w.locked(c.target) {
		return
	}
	w.note(c.line)
	if c.place != nil {
		c.place.Place = &Place{At: w.now, Client: w.Int64N(9), Kind: c.kind, Turn: func(string) { c.woken++ }}
		w.m.Waiting.Watch(c.place, 0, []byte(a), w.now)
		w.m.Waiting.LineUp(c.place)
		w.clients = append(w.clients, c)
		return
	}
	u := unitOf(opOf(c.line, 0))
	c.waiter = &Waiter{Client: w.Int64N(9), Wake: func() { c.woken++ }}
	switch u.Waiter = c.waiter; {
	case w.IntN(2) == 0 && w.m.Waiting.Park(u, w.now):
	case u.Writes():
		w.commit(u)
	default:
		w.m.Read(u, w.now, 1)
	}
	if c.after = w.m.Index(); c.waiter.Blocked() {
		w.clients = append(w.clients, c)
	}
}

func (w *waitModel) write() {
	key := w.pick(waitKeys...)
	line := w.pick("RPUSH @ 1", "RPUSH @ 1 2 3", "ZADD @ 1 m 2 n", "DEL @", "DEL @", "LPOP @", "PEXPIRE @ 8")
	if key == "l" && w.IntN(2) == 0 {
		w.releaseAhead()
		return
	} else if key == "l" {
		line = "DEL @"
	} else if key == "x" {
		add := fmt.Sprint("XADD @ ", scriptTime+w.m.Index()+1, " f v")
		create := "XGROUP CREATE @ g 0 MKSTREAM"
		line = w.pick(add, add, add, create, create, "XGROUP DESTROY @ g", "DEL @", "SET @ v", "PEXPIRE @ 8")
	}
	if len(w.locks) == 0 && w.IntN(20) == 0 {
		line = w.pick("FLUSHDB", "RENAME a b")
	}
	if line = strings.ReplaceAll(line, "@", key); !w.locked(key) {
		w.note(line)
		w.commit(unitOf(opOf(line, 0)))
	}
}

// pushAhead serves clients in the entry of the pushes that unblock them. Each must find an element.
func (w *waitModel) pushAhead() {
	w.serve()
	var units, claimed []*Unit
	for predicted := true; predicted && len(units) < 6; {
		key := w.pick(waitKeys[:3]...)
		if w.locked(key) || !w.m.Waiting.Waiters().Expects(0, []byte(key)) {
			break
		}
		op := opOf(fmt.Sprintf(w.pick("RPUSH %s 1", "RPUSH %s 1", "LPUSH %s 1 2"), key), 0)
		w.note("ahead:", fmt.Sprintf("%s", op.Args))
		var served []*Unit
		limit := 1 + w.IntN(3)
		served, predicted = w.m.Waiting.ClaimAhead(&op, w.now, limit)
		w.checkClaimed(served, limit, func(c *blockedClient, key string) bool {
			return c.kind == keyspace.KindList && slices.Contains(c.keys, key)
		})
		units, claimed = append(append(units, unitOf(op)), served...), append(claimed, served...)
	}
	w.commitAhead(units, claimed)
}

// releaseAhead passes the lease to its first waiter in the entry that releases it. If it has none,
// the entry must end, or its later commands could overtake a client that blocks earlier in it.
func (w *waitModel) releaseAhead() {
	w.serve()
	held := w.m.leases.index.Find(0, []byte("l"))
	if held == nil || w.locked("l") {
		return
	}
	w.note("ahead: release")
	op := opOf(fmt.Sprint("LEASE RELEASE l ", held.Token), 0)
	awaited := slices.ContainsFunc(w.clients, func(c *blockedClient) bool { return c.keys[0] == "l" })
	claimed, continues := w.m.Waiting.ClaimAhead(&op, w.now, 1)
	if continues != awaited || awaited != (len(claimed) > 0) {
		w.fail("the lease is awaited: %t, but %d clients were claimed, and the entry continues: %t", awaited, len(claimed), continues)
	}
	w.checkClaimed(claimed, 1, func(c *blockedClient, key string) bool { return c.keys[0] == key })
	w.commitAhead(append([]*Unit{unitOf(op)}, claimed...), claimed)
}

// commitAhead commits an entry, which must serve all of the clients that were claimed for it.
func (w *waitModel) commitAhead(units, claimed []*Unit) {
	w.commit(units...)
	for _, u := range claimed {
		if w.m.Waiting.Waiters().Deliver(u, nil, false); !u.Waiter.Ended() {
			w.fail("%s was claimed, but not served", u.Ops[0].Args)
		}
	}
}

// toggleLock locks a key or all keys for a cross-shard transaction, or aborts that transaction.
func (w *waitModel) toggleLock() {
	for _, key := range append([]string{""}, waitKeys...) {
		if tx, held := w.locks[key]; held && w.IntN(3) > 0 {
			w.note("unlock", key)
			delete(w.locks, key)
			w.commit(unitOf(TakeBack(tx.ID, 0, nil)))
			w.commit() // The key may have expired while it was locked.
			return
		}
	}
	key, tx := w.pick(waitKeys...), txOf(int(w.m.Index()))
	keys := needed(0, true, key)
	if len(w.locks) == 0 && w.IntN(5) == 0 {
		key, keys = "", []NeededKey{AllKeys(0)}
	}
	if !w.locked(key) {
		w.note("lock", key)
		w.locks[key] = tx
		w.commit(unitOf(Lend(&tx, keys, nil)))
	}
}

// loseSlot checks that exactly the local clients that need a key are redirected with its slot.
func (w *waitModel) loseSlot(key string) {
	var rest SlotSet
	rest.Add(0, hashslot.Count-1)
	rest.Remove(hashslot.Of([]byte(key)))
	w.commit(unitOf(Own(&rest, 1)...))
	for _, c := range w.clients {
		needs := slices.Contains(c.keys, key) || c.target == key
		if c.waiter != nil && (c.waiter.Ended() != needs || c.waiter.Moved() != needs) {
			w.fail("%q is redirected wrongly for the slot of %s", c.line, key)
		}
	}
	w.check()
}

func (w *waitModel) leave() {
	if len(w.clients) == 0 || w.IntN(2) == 0 {
		return
	}
	i := w.IntN(len(w.clients))
	c := w.clients[i]
	if w.note("leave:", c.line); c.place != nil {
		w.m.Waiting.Unwatch(c.place)
		w.clients = slices.Delete(w.clients, i, i+1)
	} else if c.ends = TimedOut; !c.waiter.End(TimedOut) {
		w.fail("the wait of %q does not end", c.line)
	}
}

// serve proposes entries while something is due. Some entries fail, and some clients time out while
// their entry is pending.
func (w *waitModel) serve() {
	waiters := w.m.Waiting.Waiters()
	for round := 0; w.takeTurn() || waiters.Due(); round++ {
		if round > 200 {
			w.fail("clients are due forever")
		}
		limit, fails := 1+w.IntN(4), w.IntN(8) == 0
		units := w.m.Waiting.Claim(w.now, limit)
		w.note("claimed", len(units), "fails:", fails)
		w.checkClaimed(units, limit, w.ready)
		var err error
		if fails {
			err = ErrEntry
		} else {
			w.commit(units...)
		}
		for _, u := range units {
			if c := w.clients[w.position(u)]; w.IntN(8) == 0 {
				if c.ends = Left; c.waiter.End(Left) {
					w.fail("%q has left while it was being served", c.line)
				}
			}
			waiters.Deliver(u, err, fails)
		}
		w.check()
	}
}

// takeTurn lets a remote command pop an element if its turn has come, and reports whether one has.
func (w *waitModel) takeTurn() bool {
	i := slices.IndexFunc(w.clients, func(c *blockedClient) bool { return c.place != nil && c.woken > 0 })
	if i < 0 {
		return false
	}
	c := w.clients[i]
	if w.note("turn:", c.line); !w.locked(c.keys...) && w.IntN(2) == 0 {
		w.commit(unitOf(opOf("LPOP "+c.keys[0], 0)))
	}
	w.m.Waiting.Unwatch(c.place)
	w.clients = slices.Delete(w.clients, i, i+1)
	return true
}

func (w *waitModel) position(u *Unit) int {
	return slices.IndexFunc(w.clients, func(c *blockedClient) bool { return c.waiter == u.Waiter })
}

// checkClaimed checks that the key of each batch can serve its client, and no earlier one that waits.
func (w *waitModel) checkClaimed(units []*Unit, limit int, serves func(*blockedClient, string) bool) {
	if len(units) > limit {
		w.fail("%d clients were claimed instead of %d", len(units), limit)
	}
	if len(units) > 0 && !w.m.Waiting.Waiters().Due() {
		w.fail("reads may overtake the claimed clients")
	}
	for _, u := range units {
		i, key := w.position(u), u.Waiter.on.key
		// The time at which CLAIM can succeed is only a lower bound.
		if c := w.clients[i]; !serves(c, key) && !strings.Contains(c.line, "CLAIM") || w.locked(key, c.target) {
			w.fail("%q was claimed for %s, which cannot serve it", c.line, key)
		}
		for _, earlier := range w.clients[:i] {
			if (earlier.place != nil || earlier.waiter.state == stateWaiting) && serves(earlier, key) {
				w.fail("%q has overtaken %q", w.clients[i].line, earlier.line)
			}
		}
	}
}

// check removes the clients whose wait has ended, and compares the others with the queues.
func (w *waitModel) check() {
	w.clients = slices.DeleteFunc(w.clients, func(c *blockedClient) bool {
		if c.place != nil {
			return c.ends != Waiting
		}
		end, reply, _ := c.waiter.Result()
		hasReply := len(reply) > 0 && !strings.HasSuffix(string(reply), "-1\r\n")
		if end != Served && end != c.ends || hasReply != (end == Served) || c.woken != min(int(end), 1) {
			w.fail("%q was woken %d times, with the end %d and the reply %q", c.line, c.woken, end, reply)
		}
		if end == Served {
			w.served++
		}
		return end != Waiting
	})
	waiters, before := w.m.Waiting.Waiters(), w.m.Index()-min(w.Uint64N(20), w.m.Index())
	var want []KeyHash
	keys, groups := 0, 0
	for _, key := range waitKeys {
		queue := slices.DeleteFunc(slices.Clone(w.clients), func(c *blockedClient) bool { return !slices.Contains(c.keys, key) })
		has := func(f func(*blockedClient) bool) bool { return slices.ContainsFunc(queue, f) }
		hasTurn := has(func(c *blockedClient) bool { return c.place != nil && c.woken > 0 })
		if !waiters.Due() && !hasTurn && has(func(c *blockedClient) bool { return w.ready(c, key) }) {
			w.fail("%s is ready for a client, but nothing is due", key)
		}
		if keys += min(len(queue), 1); waiters.Expects(0, []byte(key)) != (len(queue) > 0) {
			w.fail("Expects is wrong for %s, which has %d clients", key, len(queue))
		}
		if key == "l" && waiters.AwaitDeletion() != (len(queue) > 0) {
			w.fail("AwaitDeletion is wrong for %d clients", len(queue))
		}
		if has(func(c *blockedClient) bool { return strings.HasPrefix(c.line, "XREADGROUP") }) {
			groups++
		}
		if has(func(c *blockedClient) bool { return c.after < before }) {
			want = append(want, hashKey(0, []byte(key)))
		}
	}
	if all, untilGone := waiters.Keys(); waiters.Len() != len(w.clients) || all != keys || untilGone != groups {
		w.fail("the counts are %d, %d and %d, want %d, %d and %d", waiters.Len(), all, untilGone, len(w.clients), keys, groups)
	}
	among := waiters.AwaitedAmong(needed(0, true, waitKeys...), before)
	if all, _ := waiters.Awaited(before, math.MaxInt); !slices.Equal(among, want) || len(all) != len(want) {
		w.fail("the awaited keys are %v and %v, want %v", all, among, want)
	}
}
