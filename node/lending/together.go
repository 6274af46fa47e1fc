package lending

import (
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Transactions of this node that want the same keys of other groups follow each other: each would otherwise ask for keys that the one in front has yet to
// give back. All that wait when their turn comes go together: one loan has the keys of all, and one entry at home runs them, one after the other
// (fsm/lending_together.go). So fifty clients that want one counter wait as long as two. Who meets nobody waits for nobody.
//
// Keys of home aren't lent, and so are no reason to wait: any number of transactions may run there at a time. And who has watched keys goes alone: an
// entry decides about them once, before it runs anything.

// What goes together at the most: an entry keeps others waiting while it runs.
const (
	mostTogether      = 64
	mostTogetherKeys  = 4096
	mostTogetherBytes = 1 << 20 // of arguments
)

// crowd is the transactions of this node that are under way, or wait for each other. Safe for concurrent use.
type crowd struct {
	mu     sync.Mutex
	claims map[string]*claim  // by the names of keys that are lent, or that somebody waits for
	led    map[*member]*batch // those that are under way, by their first ones
	number uint64
}

// claim is who has a key, and who waits for it.
type claim struct {
	by      *batch    // nil: nobody
	waiting []*member // first come first
}

// batch is transactions that go together. The goroutine of the first one leads: it does what is to be done for all.
type batch struct {
	members     []*member
	home        home
	claimed     []string
	keys, bytes int
	began       time.Time
	refused     int // so many batches after one that was refused still expect that others want the keys; 0: this one doesn't
}

// refusedLasts is for how many batches a refusal counts: then all lenders are asked at the same time again.
const refusedLasts = 16

// member is a transaction among others.
type member struct {
	s      *step
	by     *slots.Map // that divides its keys
	parts  []part
	names  [][]string // of the keys of each part, once they were asked for
	home   home
	avoids avoidance
	alone  bool
	bytes  int
	number uint64 // in the order in which they came
	came   time.Time

	begun bool          // it is in a batch
	late  bool          // it had to wait for that
	turn  chan struct{} // closed when it leads its batch, or that has left

	// What became of it, once its batch has left.
	err    error
	waited time.Duration
}

// newMember returns the transaction of a step with keys in several groups.
func (l *Coordinator) newMember(s *step, parts []part, by *slots.Map) *member {
	m := &member{s: s, by: by, parts: parts, names: make([][]string, len(parts)), home: home{group: parts[len(parts)-1].group}, turn: make(chan struct{})}
	if !s.inTurn {
		m.home, m.avoids = l.large.homeOf(parts)
	}
	m.alone = s.alone || s.inTurn || s.Ops[0].Watch != nil || s.Ops[0].Bundles() || s.ReadOnly || s.Held != 0 || s.Tracked() || !by.Level.Has(rules.LendsAtOnce)
	for i := range s.Ops[0].Tx {
		m.bytes += bytesOf(s.Ops[0].Tx[i].Args)
	}
	for _, u := range s.units() {
		m.bytes += bytesOf(u.Ops[0].Args)
	}
	return m
}

func bytesOf(args [][]byte) (n int) {
	for _, a := range args {
		n += len(a)
	}
	return n
}

// in returns the names of the keys that the transaction has in a group, or in all others.
func (m *member) in(group uint32, others bool) (names []string) {
	for i := range m.parts {
		if (m.parts[i].group == group) == others {
			continue
		}
		if m.names[i] == nil {
			for _, k := range m.parts[i].keys {
				m.names[i] = append(m.names[i], nameOf(&k))
			}
		}
		names = append(names, m.names[i]...)
	}
	return names
}

func nameOf(k *fsm.NeededKey) string {
	return string(wire.AppendBytes(appendNumber(nil, uint64(k.DB)), k.Key))
}

// lent returns the names of the keys that others lend it if it runs at a home.
func (m *member) lent(h home) []string {
	if h.group != m.home.group {
		return m.in(0, true) // it may already wait for those that are there
	}
	return m.in(h.group, true)
}

// enter has a transaction take its turn, at once if nobody has one of its keys.
func (c *crowd) enter(m *member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.claims == nil {
		c.claims, c.led = map[string]*claim{}, map[*member]*batch{}
	}
	c.number++
	m.number, m.came = c.number, time.Now()
	if c.begin(m, 0) {
		return
	}
	m.late = true
	for _, name := range m.lent(m.home) {
		of := c.claim(name)
		of.waiting = append(of.waiting, m)
	}
}

// claim returns that of a key.
func (c *crowd) claim(name string) *claim {
	of := c.claims[name]
	if of == nil {
		of = &claim{}
		c.claims[name] = of
	}
	return of
}

// free reports whether a transaction that is to be in a batch may take keys: nobody has them, or waits for them in front of it.
func (c *crowd) free(b *batch, m *member, names []string) bool {
	for _, name := range names {
		if of := c.claims[name]; of != nil && (of.by != nil && of.by != b || len(of.waiting) > 0 && of.waiting[0] != m) {
			return false
		}
	}
	return true
}

// begin has a transaction begin if its keys are free, with all that can go with it.
func (c *crowd) begin(m *member, refused int) bool {
	b := &batch{home: m.home, began: time.Now(), refused: refused}
	names := m.lent(m.home)
	if !c.free(b, m, names) {
		return false
	}
	c.add(b, m, names)
	for i := 0; i < len(b.claimed); i++ { // which becomes longer
		for of := c.claims[b.claimed[i]]; len(of.waiting) > 0 && c.join(b, of.waiting[0]); {
		}
	}
	c.led[m] = b
	close(m.turn)
	return true
}

// ledBy returns the batch that a transaction leads whose turn it is; nil: another one has led it.
func (c *crowd) ledBy(m *member) *batch {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.led[m]
}

// join has a transaction go with a batch, if it can.
func (c *crowd) join(b *batch, m *member) bool {
	if m.alone || b.members[0].alone || len(b.members) == knob.TogetherMembers.Of(mostTogether) || b.keys+keysIn(m.parts) > knob.TogetherKeys.Of(mostTogetherKeys) || b.bytes+m.bytes > knob.TogetherBytes.Of(mostTogetherBytes) {
		return false
	}
	if m.avoids != b.members[0].avoids { // Together, they would need the whole values.
		return false
	}
	home := b.home.or(m.home)
	names := m.lent(home)
	if home.group != b.home.group {
		for _, other := range b.members {
			names = append(names[:len(names):len(names)], other.in(b.home.group, false)...)
		}
	}
	if !c.free(b, m, names) {
		return false
	}
	b.home = home
	c.add(b, m, names)
	return true
}

func (c *crowd) add(b *batch, m *member, names []string) {
	for _, name := range names {
		of := c.claim(name)
		if len(of.waiting) > 0 && of.waiting[0] == m {
			of.waiting = of.waiting[1:]
		}
		if of.by != b {
			of.by = b
			b.claimed = append(b.claimed, name)
		}
	}
	b.members, m.begun = append(b.members, m), true
	b.keys += keysIn(m.parts)
	b.bytes += m.bytes
}

func keysIn(parts []part) (n int) {
	for i := range parts {
		n += len(parts[i].keys)
	}
	return n
}

// leave ends a batch, and has those begin that have waited for it.
func (c *crowd) leave(b *batch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range b.claimed {
		c.claims[name].by = nil
	}
	delete(c.led, b.members[0])
	c.next(b.claimed, max(0, b.refused-1))
	for _, m := range b.members[1:] {
		close(m.turn)
	}
}

// next has those begin who were kept only by keys that have become free.
func (c *crowd) next(names []string, refused int) {
	var first []*member
	for _, name := range names {
		switch of := c.claims[name]; {
		case of == nil || of.by != nil:
		case len(of.waiting) > 0:
			first = append(first, of.waiting[0])
		default:
			delete(c.claims, name)
		}
	}
	slices.SortFunc(first, func(a, b *member) int { return int(a.number) - int(b.number) })
	for _, m := range first {
		if !m.begun {
			c.begin(m, refused)
		}
	}
}

// withdraw has a transaction wait no more. False: its turn has come.
func (c *crowd) withdraw(m *member) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.begun {
		return false
	}
	names := m.lent(m.home)
	for _, name := range names {
		of := c.claims[name]
		of.waiting = slices.DeleteFunc(of.waiting, func(other *member) bool { return other == m })
	}
	c.next(names, 0)
	return true
}

// partsOfAll returns the parts that the transactions have together.
func (l *Coordinator) partsOfAll(members []*member) ([]part, error) {
	if len(members) == 1 {
		return l.partsOf(members[0].s)
	}
	units := unitsOf(members)
	ops := make([]*fsm.Op, len(units))
	for i, u := range units {
		ops[i] = &u.Ops[0]
	}
	var linked []fsm.NeededKey
	for _, m := range members {
		linked = append(linked, m.s.linked...)
	}
	return divide(l.n.Map(), keysOfAll(units), linked, ops...)
}

// keysOfAll returns the keys that several transactions need, each once.
func keysOfAll(units []*fsm.Unit) []fsm.NeededKey {
	places, all, scripts := map[string]int{}, []fsm.NeededKey(nil), false
	writesAny := false // One of them may write keys that only the others name.
	for _, u := range units {
		writesAny = writesAny || u.RunsScript() || u.WritesLinks()
		scripts = scripts || writesAny || u.Ops[0].Reaches()
		for _, k := range u.Ops[0].NeededKeys(fsm.MostDatabases) {
			name := nameOf(&k)
			if i, there := places[name]; there {
				of := &all[i]
				of.Writes, of.NoValue, of.Touches = of.Writes || k.Writes, of.NoValue && k.NoValue, of.Touches || k.Touches
				continue
			}
			places[name] = len(all)
			all = append(all, k)
		}
	}
	for i := range all {
		all[i].NoValue = all[i].NoValue && !scripts // which may look at keys that others name
		all[i].Writes = all[i].Writes || writesAny && !planted.On(planted.ReadLockWritten)
	}
	return all
}

// unitsOf returns the transactions as one unit each.
func unitsOf(members []*member) []*fsm.Unit {
	units := make([]*fsm.Unit, 0, len(members))
	for _, m := range members {
		units = append(units, m.s.units()...)
	}
	return units
}

// present returns those of a batch whose clients are still there.
func (b *batch) present() (members []*member) {
	for _, m := range b.members {
		if m.s.Abandoned != nil && m.s.Abandoned() {
			m.err = store.ErrAbandoned
		} else {
			members = append(members, m)
		}
	}
	return members
}
