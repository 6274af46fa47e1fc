package lending

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// visitor returns a transaction with keys "GROUP:NAME".
func visitor(keys ...string) *member {
	m := &member{s: &operation{Unit: &fsm.Unit{Reply: &resp.Writer{Proto: 2}}}, turn: make(chan struct{})}
	for _, k := range keys {
		group := uint32(k[0] - '0')
		if len(m.parts) == 0 || m.parts[len(m.parts)-1].group != group {
			m.parts = append(m.parts, part{group: group})
		}
		p := &m.parts[len(m.parts)-1]
		p.keys = append(p.keys, needed(k)...)
	}
	m.names, m.coordinating = make([][]string, len(m.parts)), coordinatingShard{group: m.parts[len(m.parts)-1].group}
	return m
}

func (m *member) called() bool {
	select {
	case <-m.turn:
		return true
	default:
		return false
	}
}

// TestWhoGoesTogether: who shares no lent key with others begins at once, and those who wait for the same keys go together.
func TestWhoGoesTogether(t *testing.T) {
	var c batcher
	first, stranger, atHome := visitor("1:a", "2:x", "3:h"), visitor("1:b", "3:h"), visitor("2:y", "3:h")
	for _, m := range []*member{first, stranger, atHome} {
		if c.enter(m); !m.called() {
			t.Fatal("a transaction waits for nobody's keys")
		}
	}
	second, third, alone, last := visitor("1:a", "3:own"), visitor("1:a", "2:x", "4:far"), visitor("1:a", "3:h"), visitor("1:a", "2:z")
	alone.alone = true
	waiting := []*member{second, third, alone, last}
	for _, m := range waiting {
		if c.enter(m); m.called() {
			t.Fatal("two transactions have a key")
		}
	}
	c.leave(c.ledBy(first))
	b := c.ledBy(second)
	if b == nil || !slices.Equal(b.members, []*member{second, third}) || b.coordinating.group != 4 {
		t.Fatalf("they go as %+v", b)
	}
	own := visitor("3:own", "5:z") // which the second one had at home, and which is lent now
	if c.enter(own); own.called() || third.called() {
		t.Error("a key is lent to two")
	}
	c.leave(b)
	if !third.called() || c.ledBy(third) != nil || !own.called() || !alone.called() || last.called() {
		t.Error("the next ones aren't those that have waited")
	}
	gone := visitor("1:a", "2:q")
	if c.enter(gone); !c.withdraw(gone) || c.withdraw(alone) {
		t.Error("only who waits can go")
	}
	for _, m := range []*member{alone, last, own, stranger, atHome} {
		c.leave(c.ledBy(m))
	}
	if len(c.claims)+len(c.running) > 0 {
		t.Errorf("%d claims are left, and %d batches", len(c.claims), len(c.running))
	}
}

// TestCrowdAtRandom: whoever comes and goes in any order, no key is lent to two batches, nobody is overtaken by who wants the same keys, and all have their turn.
func TestCrowdAtRandom(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	var c batcher
	var waiting, leading []*member
	largest := 0
	for n := range 20000 {
		switch {
		case n < 15000 && r.IntN(3) > 0:
			var keys []string
			for g := 1; g <= 4; g++ {
				if r.IntN(2) == 0 {
					keys = append(keys, fmt.Sprint(g, ":", r.IntN(5)))
				}
			}
			if len(keys) < 2 {
				continue
			}
			m := visitor(keys...)
			if m.alone = r.IntN(10) == 0; r.IntN(10) == 0 {
				m.coordinating = coordinatingShard{m.parts[0].group, 1000 + r.IntN(5)}
			}
			c.enter(m)
			waiting = append(waiting, m)
		case len(leading) > 0:
			i := r.IntN(len(leading))
			b := c.ledBy(leading[i])
			largest = max(largest, len(b.members))
			c.leave(b)
			leading = slices.Delete(leading, i, i+1)
		case len(waiting) == 0:
			continue
		}
		if len(waiting) > 0 && r.IntN(50) == 0 {
			if i := r.IntN(len(waiting)); c.withdraw(waiting[i]) {
				waiting = slices.Delete(waiting, i, i+1)
			}
		}
		lent := map[string]*batch{}
		for i := 0; i < len(waiting); i++ {
			m := waiting[i]
			if !m.begun {
				for _, other := range waiting[i+1:] {
					if other.begun && slices.ContainsFunc(m.keysToClaim(m.coordinating), func(name string) bool { return slices.Contains(other.keysToClaim(other.coordinating), name) }) {
						t.Fatalf("%v was overtaken by %v", m.parts, other.parts)
					}
				}
				continue
			}
			waiting = slices.Delete(waiting, i, i+1)
			i--
			if c.ledBy(m) != nil {
				leading = append(leading, m)
			}
		}
		for _, m := range leading {
			b := c.ledBy(m)
			for _, other := range b.members {
				for _, name := range other.keyNames(b.coordinating.group, true) {
					if lent[name] != nil && lent[name] != b {
						t.Fatalf("%q is lent to two", name)
					}
					lent[name] = b
				}
			}
		}
	}
	if len(waiting)+len(leading)+len(c.claims) > 0 || largest < 5 {
		t.Errorf("%d wait, %d are under way, %d claims are left; the largest batch had %d", len(waiting), len(leading), len(c.claims), largest)
	}
}

// TestTogether: clients of one node that want the same keys have few loans between them, and each has its own answer.
func TestTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		for _, from := range c.nodes {
			for _, to := range c.nodes {
				if from != to {
					c.net.SetDelay(from.name, to.name, time.Millisecond, 0)
				}
			}
		}
		const crowd = 50
		heard := make([]string, crowd)
		var clients sync.WaitGroup
		for i := range crowd {
			clients.Go(func() {
				lines := []string{"INCR a", "INCR b", "INCR c", fmt.Sprint("SET own", i, " x")}
				if i%5 == 0 {
					lines[3] = "LPUSH text x"
				}
				heard[i] = run(c.nodes[0].l, lines...)
			})
		}
		run(c.nodes[1].l, "SET text x")
		clients.Wait()
		c.settled()
		seen := map[string]bool{}
		for i, got := range heard {
			numbers := strings.Fields(got)
			end := "+OK"
			if i%5 == 0 {
				end = "-WRONGTYPE"
			}
			if len(numbers) < 5 || numbers[1] != numbers[2] || numbers[1] != numbers[3] || numbers[4] != end || seen[numbers[1]] {
				t.Errorf("client %d hears %s", i, got)
				continue
			}
			seen[numbers[1]] = true
		}
		for _, g := range c.groups {
			if g.lends > 10 {
				t.Errorf("group %d has lent %d times", g.id, g.lends)
			}
		}
	})
}

// TestLargeValueIsHome: a transaction runs where its large value is, whichever group that is, and the others of this node go there at once.
func TestLargeValueIsHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReal(t, 3, 3)
		defer c.close()
		for _, large := range []string{"a", "b", "c"} {
			l := c.nodes[0].l
			run(l, "DEL a b c")
			run(l, "SETRANGE "+large+" 1000000 x")
			parts, _ := divide(c.m, needed(large), nil)
			g := c.leader(parts[0].group).groups[parts[0].group]
			for i := range 3 {
				before := c.bytes.Load()
				if got := run(l, "SETRANGE "+large+" 5 y", "INCR n1", "INCR n2", "INCR n3"); !strings.HasPrefix(got, "*4 :1000001 :") {
					t.Error(got)
				}
				c.settled()
				if n := c.bytes.Load() - before; n > 20_000 {
					t.Errorf("transaction %d with a large value in group %d has put %d bytes into logs", i, g.ID(), n)
				}
			}
		}
	})
}

// TestEarlierLevel: while a node has an earlier release, lenders are asked in turn, and each transaction has a loan of its own.
func TestEarlierLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		c.m.Load().Level = rules.LendsAtOnce - 1
		for _, g := range c.groups {
			g.earlier = true
		}
		checkCommands(t, func(i int) *Coordinator { return c.nodes[i%3].l })
		var clients sync.WaitGroup
		for range 30 {
			clients.Go(func() { run(c.nodes[0].l, "INCR a", "INCR b", "INCR c") })
		}
		clients.Wait()
		if got := run(c.nodes[1].l, "MGET a b c"); got != "*3 $2 36 $2 33 $2 32" {
			t.Error(got)
		}
		c.settled()
	})
}

// TestOneGoesAway: the others go on when the client has gone whose transaction was the only one with keys of their home, and one that led them.
func TestOneGoesAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReal(t, 3, 3)
		defer c.close()
		l, lines := c.nodes[0].l, []string{"INCR " + keyIn(c.m, 1), "INCR " + keyIn(c.m, 2)}
		parts, _ := divide(c.m, needed(keyIn(c.m, 1), keyIn(c.m, 2)), nil)
		ahead := l.newMember(&operation{Unit: &fsm.Unit{Ops: []fsm.Op{{}}}}, parts, c.m)
		l.batcher.enter(ahead)
		var clients sync.WaitGroup
		for i := range 4 {
			clients.Go(func() {
				if i%2 == 1 {
					if got := run(l, lines...); !strings.HasPrefix(got, "*2 :") {
						t.Error(got)
					}
					return
				}
				u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Abandoned: func() bool { return true }, Ops: []fsm.Op{{Slot: -1, Tx: []fsm.Op{
					command("INCR", keyIn(c.m, 1)), command("INCR", keyIn(c.m, 3))}}}}
				if err := l.Do(u); err != store.ErrAbandoned {
					t.Errorf("%v %q", err, u.Reply.Buf)
				}
			})
			synctest.Wait()
		}
		l.batcher.leave(l.batcher.ledBy(ahead))
		clients.Wait()
		if got := run(l, "MGET "+keyIn(c.m, 1)+" "+keyIn(c.m, 2)+" "+keyIn(c.m, 3)); got != "*3 $1 2 $1 2 $-1" {
			t.Error(got)
		}
		c.settled()
	})
}

// keyIn returns a key of a group.
func keyIn(m *slots.Map, group uint32) string {
	for i := 0; ; i++ {
		k := fmt.Sprint("in", i)
		if m.Slots[hashslot.Of([]byte(k))] == group {
			return k
		}
	}
}

// TestLargeValueAtEarlierLevel checks that the highest shard coordinates below rules.LendsAtOnce.
func TestLargeValueAtEarlierLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 2, 2)
		m, l := c.m.Load(), c.nodes[0].l
		m.Level, l.large.threshold = rules.LendsAtOnce-1, 1
		for range 3 {
			if got := run(l, "APPEND "+keyIn(m, 1)+" large", "INCR "+keyIn(m, 2)); !strings.HasPrefix(got, "*2 :") {
				t.Error(got)
			}
		}
		c.settled()
	})
}
