package lending

import (
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A cross-shard transaction locks keys in other shards (the participants), and then runs as one log
// entry in its coordinating shard.
//
// This file batches the transactions of one node that need the same keys from participants. They
// queue here, because each would otherwise request keys that the previous one has not released.
// When the keys become free, the waiting transactions share one lock per participant, and one entry
// that runs them in order (fsm/lending_batch.go). Fifty clients that update one counter thus
// wait as long as two. A transaction without conflicts starts immediately.
//
// Keys of the coordinating shard are not locked, so they cause no waiting. A transaction with WATCH
// runs alone, because an entry checks watches only once, before it runs anything.

// The size of a batch is limited, because its entry blocks the shard while it runs.
const (
	maxBatchMembers = 64
	maxBatchKeys    = 4096
	maxBatchBytes   = 1 << 20 // of arguments
)

// batcher tracks this node's running and waiting transactions. It is safe for concurrent use.
type batcher struct {
	mu      sync.Mutex
	claims  map[string]*claim  // by nameOf, for keys that are claimed or awaited
	running map[*member]*batch // by their first member
	number  uint64
}

// A claim is this node's local reservation of a key.
type claim struct {
	holder  *batch    // nil if the key is free
	waiting []*member // in order of arrival
}

// A batch is a set of transactions that share their locks and entry. The first member is its
// leader, whose goroutine does the work for all.
type batch struct {
	members      []*member
	coordinating coordinatingShard
	claimed      []string
	keys, bytes  int
	began        time.Time
	contendedFor int // batches that still expect a refusal; see contendedBatches
}

// contendedBatches is the number of successive batches on the same keys that remember a refusal,
// which means that another node's transaction was using those keys. They wait for their locks at
// the lowest shard first (see lockOrder), where they queue behind that node instead of being
// refused again. After that, all participants are asked at once again.
const contendedBatches = 16

// A member is a transaction that is in a batch, or waiting for one.
type member struct {
	s            *operation
	slotMap      *slots.Map // from which parts was computed
	parts        []part
	names        [][]string // per part; cached by keyNames
	coordinating coordinatingShard
	avoids       avoidance // how it avoids transferring large values; see large.go
	alone        bool      // it cannot share a batch
	bytes        int
	number       uint64 // order of arrival
	arrived      time.Time

	begun   bool          // it is in a batch
	delayed bool          // it had to queue first
	turn    chan struct{} // closed when it becomes a leader, or else when its batch ends

	// The result, valid once the batch has ended.
	err    error
	waited time.Duration
}

// newMember prepares an operation for the batcher, and chooses its coordinating shard.
func (l *Coordinator) newMember(s *operation, parts []part, by *slots.Map) *member {
	m := &member{s: s, slotMap: by, parts: parts, names: make([][]string, len(parts)), coordinating: coordinatingShard{group: parts[len(parts)-1].group}, turn: make(chan struct{})}
	if !s.lockInOrder && by.Level.Has(rules.LendsAtOnce) { // lockInOrder needs the highest shard.
		m.coordinating, m.avoids = l.large.chooseShard(parts)
	}
	// A shared entry cannot carry what applies to one member only, such as a watch, a read-only
	// client, or the lock on all keys (Held). Lower feature levels have no shared entries.
	m.alone = s.alone || s.lockInOrder || s.Ops[0].Watch != nil || s.Ops[0].Bundles() || s.ReadOnly || s.Held != 0 || s.Tracked() || !by.Level.Has(rules.LendsAtOnce)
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

// keyNames returns the member's keys in the given shard or, if others is set, in all other shards.
func (m *member) keyNames(group uint32, others bool) (names []string) {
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

// keysToClaim returns the keys that the member must claim if h coordinates. If h is the member's
// own choice, these are its keys in all other shards.
func (m *member) keysToClaim(h coordinatingShard) []string {
	if h.group != m.coordinating.group {
		return m.keyNames(0, true) // All keys, because it may already be queued for those in h.
	}
	return m.keyNames(h.group, true)
}

// enter starts a batch for m if its keys are free, and queues m otherwise.
func (c *batcher) enter(m *member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.claims == nil {
		c.claims, c.running = map[string]*claim{}, map[*member]*batch{}
	}
	c.number++
	m.number, m.arrived = c.number, time.Now()
	if c.begin(m, 0) {
		return
	}
	m.delayed = true
	for _, name := range m.keysToClaim(m.coordinating) {
		of := c.claim(name)
		of.waiting = append(of.waiting, m)
	}
}

// claim returns the claim for a key, creating it if necessary.
func (c *batcher) claim(name string) *claim {
	of := c.claims[name]
	if of == nil {
		of = &claim{}
		c.claims[name] = of
	}
	return of
}

// canClaim reports whether m may claim the keys for b: no other batch holds them, and no member is
// queued ahead of m.
func (c *batcher) canClaim(b *batch, m *member, names []string) bool {
	for _, name := range names {
		if of := c.claims[name]; of != nil && (of.holder != nil && of.holder != b || len(of.waiting) > 0 && of.waiting[0] != m) {
			return false
		}
	}
	return true
}

// begin starts a batch with m and the waiting members that can join it. It returns false if m's
// keys are not free. refused is the batch's contendedFor.
func (c *batcher) begin(m *member, refused int) bool {
	b := &batch{coordinating: m.coordinating, began: time.Now(), contendedFor: refused}
	names := m.keysToClaim(m.coordinating)
	if !c.canClaim(b, m, names) {
		return false
	}
	c.add(b, m, names)
	for i := 0; i < len(b.claimed); i++ { // join appends to b.claimed.
		for of := c.claims[b.claimed[i]]; len(of.waiting) > 0 && c.join(b, of.waiting[0]); {
		}
	}
	c.running[m] = b
	close(m.turn)
	return true
}

// ledBy returns the batch that m must lead once m.turn is closed, or nil if another member has
// already run m.
func (c *batcher) ledBy(m *member) *batch {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running[m]
}

// join adds m to a batch if possible, and reports whether it did.
func (c *batcher) join(b *batch, m *member) bool {
	if m.alone || b.members[0].alone || len(b.members) == knob.TogetherMembers.Of(maxBatchMembers) || b.keys+keysIn(m.parts) > knob.TogetherKeys.Of(maxBatchKeys) || b.bytes+m.bytes > knob.TogetherBytes.Of(maxBatchBytes) {
		return false
	}
	if m.avoids != b.members[0].avoids { // Together, they would need the whole values.
		return false
	}
	// The batch has one coordinating shard: the one with the larger values, or else the higher one.
	// If m's choice wins, the previous shard becomes a participant, so the earlier members' keys in
	// it must be claimed too.
	home := b.coordinating.or(m.coordinating)
	names := m.keysToClaim(home)
	if home.group != b.coordinating.group {
		for _, other := range b.members {
			names = append(names[:len(names):len(names)], other.keyNames(b.coordinating.group, false)...)
		}
	}
	if !c.canClaim(b, m, names) {
		return false
	}
	b.coordinating = home
	c.add(b, m, names)
	return true
}

func (c *batcher) add(b *batch, m *member, names []string) {
	for _, name := range names {
		of := c.claim(name)
		if len(of.waiting) > 0 && of.waiting[0] == m {
			of.waiting = of.waiting[1:]
		}
		if of.holder != b {
			of.holder = b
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

// leave ends a batch, wakes its members, and starts the transactions that waited for its keys.
func (c *batcher) leave(b *batch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range b.claimed {
		c.claims[name].holder = nil
	}
	delete(c.running, b.members[0])
	c.startWaiting(b.claimed, max(0, b.contendedFor-1))
	for _, m := range b.members[1:] {
		close(m.turn)
	}
}

// startWaiting tries to start the first waiter of each freed key, in order of arrival.
func (c *batcher) startWaiting(names []string, refused int) {
	var first []*member
	for _, name := range names {
		switch of := c.claims[name]; {
		case of == nil || of.holder != nil:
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

// withdraw removes m from its queues. It returns false if m is already in a batch.
func (c *batcher) withdraw(m *member) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.begun {
		return false
	}
	names := m.keysToClaim(m.coordinating)
	for _, name := range names {
		of := c.claims[name]
		of.waiting = slices.DeleteFunc(of.waiting, func(other *member) bool { return other == m })
	}
	c.startWaiting(names, 0)
	return true
}

// partsOfAll splits the combined keys of the members by shard.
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
		all[i].NoValue = all[i].NoValue && !scripts // A script may read the other members' keys.
		all[i].Writes = all[i].Writes || writesAny
	}
	return all
}

// unitsOf returns the members' transactions in order. A pipeline contributes one for each script.
func unitsOf(members []*member) []*fsm.Unit {
	units := make([]*fsm.Unit, 0, len(members))
	for _, m := range members {
		units = append(units, m.s.units()...)
	}
	return units
}

// connected returns the members whose clients are still connected, and fails the others.
func (b *batch) connected() (members []*member) {
	for _, m := range b.members {
		if abandoned(m.s.Unit) {
			m.err = store.ErrAbandoned
		} else {
			members = append(members, m)
		}
	}
	return members
}
