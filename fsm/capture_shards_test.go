package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// captureShards is three shards with one capture of all keys. The test carries their messages.
type captureShards struct {
	t      *testing.T
	shards [3]*lendingGroup
	def    *catalog.Capture
	now    int64
	after  keyspace.StreamID
	serial int
}

func newCaptureShards(t *testing.T) *captureShards {
	c := &captureShards{t: t, shards: newLendingGroups(t), now: lendingNow}
	c.def = &catalog.Capture{Name: c.shards[1].key("stream"), Values: catalog.MaxValues, Keep: catalog.DefaultKeep}
	for _, op := range defineCapture(c.shards[0].lead, c.now, c.def) {
		c.shards[0].run(c.now, op)
		for _, g := range c.shards[1:] {
			g.run(c.now, HearCatalog(c.shards[0].lead.Catalog()).Op())
		}
	}
	c.expect("reset created none 0")
	return c
}

func (c *captureShards) owner(key string) *lendingGroup {
	slot := int(hashslot.Of([]byte(key)))
	return c.shards[slices.IndexFunc(c.shards[:], func(g *lendingGroup) bool { return g.lead.serves(slot) })]
}

// do runs a command at the shard of its first argument.
func (c *captureShards) do(format string, args ...any) string {
	op := opOf(fmt.Sprintf(format, args...), 0)
	return c.owner(string(op.Args[1])).apply(c.now, op)
}

func (c *captureShards) batchOf(g *lendingGroup) capture.Batch {
	b, _ := g.lead.Captures().Outbox(c.def.ID).Unsent(&capture.Position{}, overflowBacklog)
	return b
}

func (c *captureShards) deliver(batches ...capture.Batch) *capture.Position {
	g := c.owner(c.def.Name)
	g.apply(c.now, DeliverItems(c.def, batches))
	stream, _ := g.lead.Captures().Stream(c.def.ID)
	return &stream.Position
}

func (c *captureShards) drain() {
	for range 3 {
		p := c.deliver(c.batchOf(c.shards[0]), c.batchOf(c.shards[1]), c.batchOf(c.shards[2]))
		for _, g := range c.shards {
			g.apply(c.now, AcknowledgeItems(c.def.ID, p).Op())
		}
	}
}

func (c *captureShards) entries() []map[string]string {
	return capturedSince(c.owner(c.def.Name).lead, c.def, &c.after)
}

func (c *captureShards) expect(format string, args ...any) {
	c.t.Helper()
	if got, want := summarize(c.entries()), fmt.Sprintf(format, args...); got != want {
		c.t.Fatalf("got %q, want %q", got, want)
	}
}

// lock locks the keys that a participant has of ops. run executes them, and back writes them back.
func (c *captureShards) lock(participant, coordinator *lendingGroup, ops ...Op) (run, back func()) {
	c.serial++
	tx := txOf(c.serial)
	keys := slices.DeleteFunc((&Op{Tx: ops}).NeededKeys(16), func(k NeededKey) bool { return c.owner(string(k.Key)) != participant })
	participant.apply(c.now, Lend(&tx, keys, nil))
	loan, _ := participant.lead.KeyLoans.Loan(tx.ID, keys)
	loan.Group = participant.id
	run = func() {
		coordinator.apply(c.now, Op{Slot: -1, Borrowed: &Borrowed{Tx: tx, Loans: []Loan{loan}}, Tx: ops})
	}
	return run, func() {
		number, changed := coordinator.lead.KeyLoans.Owed(tx.ID, participant.id)
		participant.apply(c.now, TakeBack(tx.ID, number, changed))
		coordinator.apply(c.now, Paid(tx.ID, participant.id))
	}
}

func (c *captureShards) migrate(key string, to *lendingGroup) {
	from, slots := c.owner(key), &SlotSet{}
	slots.Add(hashslot.Of([]byte(key)), hashslot.Of([]byte(key)))
	c.serial++
	to.apply(c.now, Take("t", slots)...)
	out, piece := from.lead.Transfer.BeginOutgoing(slots), uint64(0)
	defer out.End()
	send := func(next func([]byte, int) ([]byte, int, bool, error)) {
		keys, _, _, _ := next(nil, 1<<20)
		ops, err := Incoming(keys)
		if piece++; err != nil {
			c.t.Fatal(err)
		}
		to.apply(c.now, Into("t", piece, ops))
	}
	send(out.Next)
	if to.lead.Captures().Outbox(c.def.ID) != nil {
		c.deliver(c.batchOf(to))
	}
	from.apply(c.now, Seal(slots)...)
	out.Seal()
	send(out.Again)
	from.apply(c.now, append(Lift(from.lead.Index(), from.lead.owned, uint64(1+c.serial)), Purge(slots, 100)...)...)
	to.apply(c.now, Gain(slots, uint64(1+c.serial))...)
}

// captureWorkload increments counters, alone or in pairs, while messages are delayed and repeated.
type captureWorkload struct {
	*captureShards
	r       *rand.Rand
	late    []func() // Messages that may arrive at any time, and repeatedly.
	backs   []func()
	written map[string]int
	pairs   int
}

func (w *captureWorkload) locked(key string) bool {
	return w.owner(key).lead.KeyLoans.lentEntry(0, key)
}

func (w *captureWorkload) step() {
	a, b, g := fmt.Sprint("k", w.r.IntN(6)), fmt.Sprint("k", w.r.IntN(6)), w.shards[w.r.IntN(3)]
	switch n := w.r.IntN(100); {
	case n < 20 && !w.locked(a):
		w.do("INCR %s", a)
		w.written[a]++
	case n < 45 && !w.locked(a) && !w.locked(b) && w.owner(a) != w.owner(b):
		ops := []Op{opOf("INCR "+a, 0), opOf("INCR "+b, 0)}
		if w.owner(w.def.Name) == w.owner(a) && !w.locked(w.def.Name) {
			ops = append(ops, opOf(fmt.Sprint("XGROUP CREATE ", w.def.Name, " g", w.serial, " 0"), 0))
		}
		run, back := w.lock(w.owner(a), w.owner(b), ops...)
		run()
		w.backs, w.written[a], w.written[b], w.pairs = append(w.backs, back), w.written[a]+1, w.written[b]+1, w.pairs+1
	case n < 60 && len(w.backs) > 0:
		w.backs[0]()
		w.backs = w.backs[1:]
	case n < 70:
		batch := w.batchOf(g)
		w.late = append(w.late, func() {
			p := w.deliver(batch)
			w.late = append(w.late, func() { g.apply(w.now, AcknowledgeItems(w.def.ID, p).Op()) })
		})
	case n < 92 && len(w.late) > 0:
		w.late[max(len(w.late)-1-w.r.IntN(6), 0)]()
	case n < 98:
		if key := []string{a, b, w.def.Name, string(catalogKey)}[w.r.IntN(4)]; !w.locked(key) && w.owner(key) != g {
			w.migrate(key, g)
		}
	default:
		g.compare()
		g.restart()
	}
}

// TestCaptureAcrossShards checks guarantees C1 to C4 and C7.
func TestCaptureAcrossShards(t *testing.T) {
	w := &captureWorkload{captureShards: newCaptureShards(t), r: rand.New(rand.NewPCG(seeds.New(t), 1)), written: map[string]int{}}
	seen, pairs := map[string]int{}, 0
	read := func() {
		entries := w.entries()
		for i, e := range entries {
			if seen[e["key"]]++; e["value"] != strconv.Itoa(seen[e["key"]]) || seen[e["key"]] > w.written[e["key"]] {
				t.Fatalf("entry %v is change %d of its key", e, seen[e["key"]])
			}
			if e["left"] == "1" && i+1 < len(entries) && entries[i+1]["left"] == "0" {
				pairs++
			}
		}
	}
	for range 2000 {
		w.step()
		read()
	}
	for _, back := range w.backs {
		back()
	}
	w.drain()
	if read(); !maps.Equal(seen, w.written) || pairs != w.pairs || pairs == 0 {
		t.Errorf("captured %v and %d transactions, want %v and %d", seen, pairs, w.written, w.pairs)
	}
	for _, g := range w.shards {
		if !g.lead.Captures().Outbox(w.def.ID).Idle() {
			t.Errorf("the outbox of shard %d is not empty", g.id)
		}
	}
}

// TestCaptureFollowsSlots keeps a copy of the keys from the stream while their slots change shards.
// A reader must get a reset if a slot is reassigned without its keys, and in no other case.
func TestCaptureFollowsSlots(t *testing.T) {
	c, r := newCaptureShards(t), rand.New(rand.NewPCG(seeds.New(t), 2))
	copied, data := map[string]string{}, map[string]string{}
	for i := range 150 {
		key, to, wantResets := fmt.Sprint("k", r.IntN(4)), c.shards[r.IntN(3)], 0
		from, slots := c.owner(key), &SlotSet{}
		slots.Add(hashslot.Of([]byte(key)), hashslot.Of([]byte(key)))
		c.serial++
		switch epoch := uint64(1 + c.serial); {
		case r.IntN(2) == 0:
			data[key] = strconv.Itoa(i)
			c.do("SET %s %d", key, i)
		case from == to: // A migration is canceled.
			owned := *from.lead.owned
			from.apply(c.now, Seal(slots)...)
			from.apply(c.now, Lift(from.lead.Index(), &owned, epoch)...)
		case r.IntN(2) == 0:
			c.migrate(key, to)
		default:
			rest := *from.lead.owned
			rest.Remove(hashslot.Of([]byte(key)))
			from.apply(c.now, append(Own(&rest, epoch), Purge(slots, 100)...)...)
			to.apply(c.now, Gain(slots, epoch)...)
			delete(data, key)
			wantResets = 1
		}
		c.drain()
		entries, resets := c.entries(), 0
		for _, e := range entries {
			if copied[e["key"]] = e["value"]; e["op"] == "reset" && e["event"] == "slots" {
				copied, resets = maps.Clone(data), resets+1
			}
		}
		if !maps.Equal(copied, data) || resets != wantResets {
			t.Fatalf("step %d: after %q, the copy is %v; want %v and %d resets", i, summarize(entries), copied, data, wantResets)
		}
	}
}

func TestCaptureAtCoordinatingShard(t *testing.T) {
	c := newCaptureShards(t)
	participant, coordinator := c.shards[0], c.shards[2]
	key, own := participant.key("k"), coordinator.key("k")
	c.do("HSET %s f v", key)
	c.do("PEXPIRE %s 10", key)
	c.drain()
	c.entries()
	run, back := c.lock(participant, coordinator, opOf("EXISTS "+key, 0)) // It gets a stand-in.
	c.now += 10
	run()
	back()
	c.drain()
	c.expect(`del %s expired hash 0 {"f":"v"}`, key)

	script := fmt.Sprintf("EVAL redis.call('INCR',KEYS[1])redis.call('INCR','%s') 1 %s", key, own)
	if coordinator.run(c.now, internalOp("#anykey"), opOf(script, 0)); c.do("EXISTS %s", own) != ":0\r\n" {
		t.Fatal("the script was not rolled back")
	}
	c.drain()
	c.expect("")

	run, back = c.lock(c.shards[1], coordinator, opOf("DEL "+c.def.Name, 0))
	run()
	back()
	c.expect("") // The stream still exists.
}

func TestCaptureBacklog(t *testing.T) {
	c := newCaptureShards(t)
	g := c.shards[0]
	key := g.key("k")
	for range MaxBacklog / catalog.MaxValues {
		c.do("SETRANGE %s %d x", key, catalog.MaxValues-1)
	}
	for _, op := range []Op{
		opOf("DEL "+key, 0), {Slot: -1, Tx: []Op{opOf("DEL "+key, 0)}}, opOf("ONCE id #2:60000:99999:0 DEL "+key, 0),
		opOf("EVAL return(redis.call('DEL','"+key+"')) 0", 0),
	} {
		if reply := g.apply(c.now, op); !strings.HasPrefix(reply, "-TRYAGAIN the backlog") {
			t.Errorf("%q: %q", op.Args, reply)
		}
	}
	if reply := g.apply(c.now, opOf("SET "+key+" v", 1)); reply != okReply {
		t.Errorf("a key that is not captured: %q", reply)
	}
	if c.drain(); c.do("DEL %s", key) != ":1\r\n" || len(c.entries()) != MaxBacklog/catalog.MaxValues {
		t.Error("the backlog was not delivered")
	}
}

// TestCaptureAfterLostEntries rolls back a shard without telling it.
func TestCaptureAfterLostEntries(t *testing.T) {
	for name, shard := range map[string]int{"source": 0, "stream": 1} {
		t.Run(name, func(t *testing.T) {
			c := newCaptureShards(t)
			g, key, other := c.shards[shard], c.shards[0].key("k"), c.shards[2].key("k")
			lead, far := g.lead, g.far
			g.restart()
			c.do("SET %s lost", key)
			c.drain()
			c.do("SET %s undelivered", other)
			g.lead, g.far = lead, far
			c.do("SET %s new", key)
			c.entries()
			p := c.deliver(c.batchOf(c.shards[0]))
			c.expect("reset recovery none 0")
			c.shards[2].apply(c.now, AcknowledgeItems(c.def.ID, p).Op())
			c.deliver(c.batchOf(c.shards[2]))
			c.expect("reset recovery none 0") // It follows the discarded change.
			c.drain()
			c.entries()
			c.do("SET %s later", key)
			c.drain()
			c.expect("put %s set string 0 later", key)
		})
	}
}

func TestCatalogAfterLostEntries(t *testing.T) {
	c := newCaptureShards(t)
	master, other := c.shards[0], c.shards[2]
	other.run(c.now, HearCatalog(catalog.Catalog{Version: uint64(c.now) + 1000}).Op()) // The master has lost this DROP.
	master.run(c.now, HearCatalog(other.lead.Catalog()).Op())
	other.run(c.now, HearCatalog(master.lead.Catalog()).Op())
	c.drain()
	c.expect("reset slots none 0")
	master.run(c.now, DropCapture(c.def.ID).Op())
	for _, g := range c.shards {
		g.run(c.now, HearCatalog(master.lead.Catalog()).Op())
		tokens := int(min(g.lead.Leases().lastToken(c.def.Slot()), 1)) // See retireIDs.
		if m := g.lead; m.captures.inUse() || m.ks.Len()+m.ks.DB(keyspace.Aside).Len() != tokens {
			t.Errorf("shard %d has remains of the capture", g.id)
		}
	}
}

// TestRecreatedCaptureHasNewIDs stops the shards' time, as happens after a clock has jumped ahead
// and back. If an ID were used again, a reader of the old stream would miss the reset.
func TestRecreatedCaptureHasNewIDs(t *testing.T) {
	c := newCaptureShards(t)
	spread := func(ops ...Op) {
		for _, op := range ops {
			c.shards[0].run(c.now, op)
			for _, g := range c.shards[1:] {
				g.run(c.now, HearCatalog(c.shards[0].lead.Catalog()).Op())
			}
		}
	}
	for round := range 3 {
		spread(DropCapture(c.def.ID).Op())
		if round == 1 {
			c.migrate(c.def.Name, c.shards[2])
		}
		spread(defineCapture(c.shards[0].lead, c.now, c.def)...)
		if got := entriesIn(c.owner(c.def.Name).apply(c.now, opOf("XREAD STREAMS "+c.def.Name+" "+string(c.after.Append(nil)), 0))); got != "1 reset created" {
			t.Errorf("round %d: a reader of the old stream got %q", round, got)
		}
		c.expect("reset created none 0") // This reads only higher IDs.
	}
}
