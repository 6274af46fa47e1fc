package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// In these templates, L, Z, S, X and B are keys of a list, sorted set, set, stream and large string,
// and K is any of them. C is a counter, H a hash, N a small number, and V a rising one. "|" separates
// alternatives, and "~" their words.
var (
	excerptTemplates = []string{
		"LMOVE L L LEFT|RIGHT LEFT|RIGHT", "BRPOPLPUSH L L 0", "BLPOP|BRPOP L L 0", "LMPOP 2 L L LEFT|RIGHT |COUNT~N",
		"LMOVEM L L LEFT|RIGHT LEFT|RIGHT COUNT|EXACTLY N OBO|BULK", "BLMPOP 0 2 K L LEFT COUNT N", "SMOVE S S N",
		"BZPOPMIN|BZPOPMAX Z Z 0", "ZMPOP 2 Z Z MIN|MAX |COUNT~N", "XREAD |COUNT~N STREAMS X X N|$|+ N|V",
		"XREADGROUP GROUP g|g|h N |COUNT~N|COUNT~1 ||NOACK|CLAIM~1 STREAMS X X >|N >|0",
	}
	singleKeyTemplates = []string{
		"RPUSH L V V V V V V", "ZADD Z V V V V V V V V", "SADD S N N N N", "XADD X V f V", "XDEL X N", "XACK X g N",
		"XGROUP SETID X g N", "XGROUP CREATE X g|h 0 MKSTREAM", "SETRANGE B 70000 V", "STRLEN B", "APPEND B V",
		"PEXPIRE K N", "PERSIST K", "PTTL K", "LRANGE K 0 2", "ZRANGE Z 0 1 WITHSCORES", "XPENDING X g", "RENAME L L",
	}
	allKeysTemplates = []string{"FLUSHDB", "FLUSHDB NOW", "FLUSHALL", "SWAPDB 0 1", "SWAPDB 0 1", "MOVE K 1"}
)

// comparison runs the same operations on three shards and on one.
type comparison struct {
	*rand.Rand
	t      *testing.T
	shards [3]*lendingGroup
	whole  *lendingGroup
	now    int64
	number int
	sent   map[sending]int
}

func emptyComparison(t *testing.T, r *rand.Rand, sent map[sending]int) *comparison {
	c := &comparison{Rand: r, t: t, shards: lendingGroups(t, Options{Shard: true}), now: lendingNow, number: 20, sent: sent}
	c.whole = &lendingGroup{t: t, lead: New(Options{Databases: 16}), far: New(Options{Databases: 16})}
	c.whole.lead.Events = func(_ byte, event string, db int, key []byte) {
		c.whole.events = append(c.whole.events, fmt.Sprintf("%s %d %s", event, db, key))
	}
	return c
}

func newComparison(t *testing.T, r *rand.Rand, sent map[sending]int) *comparison {
	c := emptyComparison(t, r, sent)
	for _, g := range c.shards {
		ops := []Op{step(t, 0, "SETRANGE", g.key("B"), "70000", "x"), step(t, 0, "XGROUP", "CREATE", g.key("X"), "g", "0", "MKSTREAM")}
		for i := range 20 {
			n := fmt.Sprint(i + 1)
			ops = append(ops, step(t, 0, "RPUSH", g.key("L"), n), step(t, 0, "ZADD", g.key("Z"), n, n),
				step(t, 0, "SADD", g.key("S"), fmt.Sprint(r.IntN(9))), step(t, 0, "XADD", g.key("X"), n, "f", n))
		}
		g.apply(c.now, ops...)
		c.whole.apply(c.now, ops...)
	}
	return c
}

func (c *comparison) command(templates []string) Op {
	var words []string
	for field := range strings.FieldsSeq(templates[c.IntN(len(templates))]) {
		choices := strings.Split(field, "|")
		for word := range strings.FieldsSeq(strings.ReplaceAll(choices[c.IntN(len(choices))], "~", " ")) {
			switch word {
			case "K":
				word = c.shards[c.IntN(3)].key(string("LZSXB"[c.IntN(5)]))
			case "L", "Z", "S", "X", "B", "C", "H":
				word = c.shards[c.IntN(3)].key(word)
			case "N":
				word = fmt.Sprint(1 + c.IntN(5))
			case "V":
				c.number++
				word = fmt.Sprint(c.number)
			}
			words = append(words, word)
		}
	}
	return step(c.t, 0, words...)
}

func (c *comparison) shardOf(key []byte) uint32 {
	return uint32(slices.IndexFunc(c.shards[:], func(g *lendingGroup) bool { return g.slots().Has(hashslot.Of(key)) })) + 1
}

// transaction returns a random one. If it changes all keys, it has the locks that this needs.
func (c *comparison) transaction(templates []string) *Op {
	op := &Op{Slot: -1}
	for range 1 + c.IntN(5) {
		op.Tx = append(op.Tx, c.command(templates))
	}
	if slices.ContainsFunc(op.Tx, func(o Op) bool { return o.Cmd.Name == "SWAPDB" }) {
		for _, k := range op.NeededKeys(2) {
			op.Also = append(op.Also, needed(0, true, string(k.Key))[0], needed(1, true, string(k.Key))[0])
		}
	}
	for _, g := range c.shards {
		if op.has(concernsAllKeys) {
			op.Also = append(op.Also, AllKeys(hashslot.Of([]byte(g.key("L")))))
		}
	}
	return op
}

// run runs transactions together, and returns their replies and events.
func (c *comparison) run(tx Across, ops []*Op) (replies, events []string) {
	home, all, units := c.shards[2], Op{Also: ops[0].Also}, make([]*Unit, len(ops))
	for i, op := range ops {
		all.Tx, units[i] = append(all.Tx, op.Tx...), &Unit{Ops: []Op{*op}, Reply: &resp.Writer{Proto: 2}}
	}
	keys := all.NeededKeys(2)
	Plan(keys, ops, c.shardOf)
	var loans []Loan
	for _, g := range c.shards[:2] {
		if own := slices.DeleteFunc(slices.Clone(keys), func(k NeededKey) bool { return c.shardOf(k.Key) != g.id }); len(own) > 0 {
			g.apply(c.now, Lend(&tx, own, nil))
			lent, _ := g.lead.KeyLoans.Loan(tx.ID, own)
			lent.Group = g.id
			kept, _ := lent.Prepared()
			for _, k := range kept {
				c.sent[k.sends]++
			}
			loans = append(loans, lent)
		}
	}
	c.now++
	d := Delegate(units, loans)
	home.apply(c.now, Together(units, Borrowed{Tx: tx, Loans: loans}).Ops...)
	events = home.events
	for _, lo := range loans {
		g := c.shards[lo.Group-1]
		number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
		for range 2 { // The write-back is late, and is duplicated. Its primary has fewer databases.
			if reply := g.apply(c.now+1, internalOp("#databases", "1"), TakeBack(tx.ID, number, changed)); d != nil {
				d.Hear([]byte(reply))
			}
			events = append(events, g.events...)
		}
		home.apply(c.now, Paid(tx.ID, g.id))
	}
	for _, u := range units {
		if d != nil {
			d.Restore()
			d.Complete(u, 0)
		}
		replies = append(replies, string(u.Reply.Buf))
	}
	return replies, events
}

// check runs one batch both ways, and compares the results.
func (c *comparison) check(tx Across, ops []*Op) {
	replies, events := c.run(tx, ops)
	var wantReplies, wantEvents []string
	history := ""
	for _, op := range ops {
		for _, one := range op.Tx {
			history += fmt.Sprintf("%s\n", one.Args)
		}
		wantReplies = append(wantReplies, c.whole.apply(c.now, Op{Tx: op.Tx, Slot: -1}))
		wantEvents = append(wantEvents, c.whole.events...)
	}
	c.now++
	for _, list := range []*[]string{&events, &wantEvents} {
		*list = slices.DeleteFunc(*list, func(e string) bool { return strings.HasPrefix(e, "expired") })
		slices.Sort(*list)
	}
	if !slices.Equal(replies, wantReplies) || !slices.Equal(events, wantEvents) {
		c.t.Fatalf("%sgot  %q %q\nwant %q %q", history, replies, events, wantReplies, wantEvents)
	}
	for _, g := range c.shards {
		var reads []Op
		for db := range 2 {
			for _, text := range []string{"LRANGE L 0 -1", "ZRANGE Z 0 -1", "SORT S", "GETRANGE B 70000 -1", "XRANGE X - +", "XPENDING X g - + 99"} {
				words := strings.Fields(text)
				words[1] = g.key(words[1])
				reads = append(reads, step(c.t, db, words...), step(c.t, db, "PTTL", words[1]))
			}
			reads = append(reads, step(c.t, db, "XINFO", "GROUPS", g.key("X")))
		}
		if got, want := g.apply(c.now, reads...), c.whole.apply(c.now, reads...); got != want {
			c.t.Fatalf("%sshard %d has\n%q, want\n%q", history, g.id, got, want)
		}
	}
}

// TestCommandsInWriteBacks compares excerpts, delegation and the lock on all keys with a single shard.
func TestCommandsInWriteBacks(t *testing.T) {
	r, sent := rand.New(rand.NewPCG(seeds.New(t), 0)), map[sending]int{}
	mixes := [][]string{excerptTemplates, excerptTemplates[9:], singleKeyTemplates, slices.Concat(excerptTemplates, singleKeyTemplates)}
	for range 12 {
		c := newComparison(t, r, sent)
		for i := range 40 {
			ops := []*Op{c.transaction(slices.Concat(singleKeyTemplates, allKeysTemplates))}
			if i < 32 {
				mix := mixes[r.IntN(len(mixes))]
				ops = []*Op{c.transaction(mix), c.transaction(mix)}[r.IntN(2):]
			}
			c.check(txOf(i+1), ops)
		}
		for _, g := range c.shards {
			g.compare()
		}
	}
	if sent[sendsExcerpt] == 0 || sent[sendsNothing] == 0 {
		t.Errorf("not every way of sending a key was used: %v", sent)
	}
}

// activeRegion is a shard of an active-active database, and another region that exchanges deltas
// with it.
type activeRegion struct {
	*writers
	g *lendingGroup
}

func newActiveRegion(g *lendingGroup, now int64) activeRegion {
	w := newWriters(g.t, 2)
	g.apply(now, Stand(Standing{}))
	g.apply(now, Stand(RegionOf(w.all[0].leader).State().Standing))
	w.all[0].leader, w.all[0].follower, w.after[[2]int{0, 1}] = g.lead, g.far, g.lead.Index()
	return activeRegion{w, g}
}

func (a activeRegion) exchange(now int64) {
	a.all[0].index, a.all[0].now, a.all[1].now = a.g.lead.Index(), now, now
	a.sync(false)
}

// TestWriteBacksAmongRegions is like TestCommandsInWriteBacks for an active-active database, in
// which another region writes concurrently. The merged result must not depend on the number of
// shards, and must be the same in both regions.
func TestWriteBacksAmongRegions(t *testing.T) {
	writes := []string{
		"INCRBY|INCRBY|SET C N", "INCRBY|SET C N", "HINCRBY|HSET H f|g N", "HDEL H f", "SADD|SREM S N N",
		"ZINCRBY|ZADD Z N m", "RPUSH L V V", "LPOP L", "DEL C|H|Z|L",
	}
	c := emptyComparison(t, rand.New(rand.NewPCG(seeds.New(t), 0)), map[sending]int{})
	single, regions := newActiveRegion(c.whole, c.now), map[uint32]activeRegion{}
	for _, g := range c.shards {
		regions[g.id] = newActiveRegion(g, c.now)
	}
	for i := range seeds.Rounds(240) {
		for range c.IntN(30) {
			op := c.command(writes)
			op.DB = c.IntN(4) / 3
			single.all[1].apply(0, op)
			regions[c.shardOf(op.Args[1])].all[1].apply(0, op)
		}
		// The same writes run before and after a command that may involve all shards.
		op, around := c.transaction([]string{"FLUSHDB", "SMOVE S S N"}), c.transaction(writes).Tx
		op.Tx = slices.Concat(around, op.Tx[:1], around[c.IntN(2):])
		history := ""
		for i := range op.Tx {
			op.Tx[i].DB = c.IntN(4) / 3
			history += fmt.Sprintf("%d %s\n", op.Tx[i].DB, op.Tx[i].Args)
		}
		replies, _ := c.run(txOf(i+1), []*Op{op})
		if want := c.whole.apply(c.now, Op{Tx: op.Tx, Slot: -1}); replies[0] != want {
			t.Fatalf("%sgot %q, want %q", history, replies[0], want)
		}
		c.now += 10
		single.exchange(c.now)
		for _, g := range c.shards {
			regions[g.id].exchange(c.now)
			for db := range 2 {
				for name := range strings.SplitSeq("CHSZL", "") {
					for _, p := range regions[g.id].all {
						compareKey(t, []byte(history), p.leader, c.whole.lead, db, []byte(g.key(name)), c.now)
					}
				}
			}
		}
	}
}

// A participant's refusals count when it prepares, and never after the commit.
func TestRefusalsOfParticipant(t *testing.T) {
	for refusals, want := range map[Refusals]string{{}: "*2", {Memory: true}: "OOM", {Writes: FewReplicas}: "NOREPLICAS"} {
		groups := newLendingGroups(t)
		g, home, tx := groups[0], groups[2], txOf(1)
		key := g.key("large")
		g.run(lendingNow, step(t, 0, "SETRANGE", key, "69999", "x"))
		keys := []NeededKey{{Key: []byte(key), Writes: true, MayStay: true}}
		g.run(lendingNow, Lend(&tx, keys, nil))
		lent, _ := g.lead.KeyLoans.Prepare(tx.ID, keys, func() Refusals { return refusals })
		lent.Group = g.id
		op := Op{Slot: -1, Tx: []Op{step(t, 0, "APPEND", key, "y")}, Borrowed: &Borrowed{Tx: tx, Loans: []Loan{lent}}}
		u := &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2}}
		Delegate([]*Unit{u}, op.Borrowed.Loans)
		if got := home.run(lendingNow, u.Ops[0], step(t, 0, "SET", home.key("own"), "1")); !strings.Contains(got, want) || !strings.HasSuffix(got, "+OK\r\n") {
			t.Errorf("%+v: the replies are %q", refusals, got)
		}
		home.restart()
		g.restart()
		number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
		g.run(lendingNow, DenyMemory(), FewReplicas.Step(), TakeBack(tx.ID, number, changed))
		if got := g.run(lendingNow, step(t, 0, "STRLEN", key)); (got == ":70001\r\n") != (refusals == Refusals{}) {
			t.Errorf("%+v: the length is %q", refusals, got)
		}
	}
}
