package lending

// This model covers write-backs that carry commands. The highest shard coordinates. A transaction
// may abort at any step before its commit, which stands for a refused step, a timeout and the death
// of the client's node. Therefore, a step that would be refused is simply not enabled.

import (
	"fmt"
	"math/bits"
	"slices"
	"testing"
)

const (
	everyKey = -1 // the key of a command for all keys

	// Initial values. A key keeps its deadline while its first octal digit is volatile.
	persistent, volatile = 6, 7

	uncertain = no + 1 // a reply, beside yes and no
)

// The steps of a slot migration.
const (
	sealed = iota + 1
	imported
	takenOver
)

// set is a set of keys, shards or operations.
type set u

const everything = ^set(0)

func (s set) has(i int) bool { return s>>i&1 == 1 }

// values has the value of each key, and replies has what each command of a transaction read.
type (
	values  [3]u
	replies [3]values
)

type move struct{ key, to int }

// scenario lists events that happen in any order.
type scenario struct {
	name      string
	shards    []u     // the shard of each key
	txs       [][]use // cross-shard transactions
	commands  []use   // single-key commands of other clients
	delegates set     // participants that keep their values
	faults    u       // the number of lost or duplicated messages
	expiring  set     // keys that share one deadline
	skew      bool    // each shard has its own clock
	refusal   bool    // shard 0 begins to refuse writes
	outage    bool    // the coordinating shard fails permanently
	move      *move
	without   []string // the scenario must fail without each of these rules
}

// operation is the state of a transaction in all nodes.
type operation struct {
	begun, outcome, reply u
	before                set    // operations that had their replies when it began
	mustRefuse, refused   u      // a participant refused writes when it began; one reported that
	plan                  [3]set // the keys that it expects in each shard
	held, lasting         set    // shards that granted a hold; those where it has lasted since
	scanned, prepared     set    // participants that answered the scan; the lock request
	locked, relocked      set    // participants that have a lock; those where a duplicate took it
	pending, sent, split  set    // write-backs that are unacknowledged; in flight; half applied
	awaited               set    // participants whose replies are missing
	late                  u      // its time is after the deadline
	data                  values // transferred values
	got                   replies
}

// world is the state of the model. Locks and holds contain a transaction's index plus one.
type world struct {
	data          values
	at, lock      [3]u // by key
	hold, durable [3]u // by shard
	late          [3]u // the shard's clock is after the deadline
	txs           [2]operation
	commands      [3]struct {
		before set
		got    u
	}
	answered                      set // transactions, followed by commands
	faults, moved, refusing, down u
}

// event is the label of a step. It is formatted only for a counterexample.
type event struct {
	number, shard int
	what          string
}

func (e event) String() string {
	if e.number == 0 {
		return fmt.Sprintf("shard %d: %s", e.shard, e.what)
	}
	return fmt.Sprintf("shard %d, operation %d: %s", e.shard, e.number, e.what)
}

// explorer generates the successors of a state. Its world is modified in place, and step emits the
// result and restores the original.
type explorer struct {
	scenario
	w           world
	from        *world
	emit        func(event, world)
	coordinator int
	succeeded   bool // all transactions succeeded in some execution
}

func (e *explorer) step(number, shard int, what string) {
	e.emit(event{number, shard, what}, e.w)
	e.w = *e.from
}

// expire deletes those of the keys that have a deadline, if the time is after it.
func (v *values) expire(keys set, late u) {
	for k, x := range v {
		if late == 1 && keys.has(k) && x != 0 && x>>((bits.Len16(x)-1)/3*3) == volatile {
			v[k] = 0
		}
	}
}

func (v *values) store(keys set, from values) {
	for k := range v {
		if keys.has(k) {
			v[k] = from[k]
		}
	}
}

// include adds values, so that a key that is scanned twice gives a wrong result.
func (v *values) include(keys set, from values) {
	for k := range v {
		if keys.has(k) {
			v[k] += from[k]
		}
	}
}

// execute runs the commands of transaction i on the given keys.
func (e *explorer) execute(i int, keys set, v *values, got *replies) {
	for j, x := range e.txs[i] {
		for k := range e.shards {
			if keys.has(k) && (x.key == k || x.key == everyKey) {
				if x != flush && x != swap {
					got[j][k] = v[k]
				}
				v[k] = apply(v[k], x.do, i+1)
			}
		}
	}
}

// named returns the keys that transaction i names.
func (e *explorer) named(i int) (keys set) {
	for _, x := range e.txs[i] {
		if x.key != everyKey {
			keys |= 1 << x.key
		}
	}
	return keys
}

func (e *explorer) scans(i int) bool { return slices.Contains(e.txs[i], scan) }

func (e *explorer) changesAll(i int) bool {
	return slices.Contains(e.txs[i], flush) || slices.Contains(e.txs[i], swap)
}

func (e *explorer) usesAll(i int) bool { return e.scans(i) || e.changesAll(i) }

func (e *explorer) locksDurably(i int) bool {
	return e.changesAll(i) || e.scans(i) && !rule(onlyChangesDurable)
}

func (e *explorer) delegated(i, g int) bool { return e.delegates.has(g) && !e.usesAll(i) }

func (e *explorer) up(g int) bool { return g != e.coordinator || e.w.down == 0 }

// keysAt returns the named keys that transaction i expects in shard g.
func (e *explorer) keysAt(i, g int) set { return e.named(i) & e.w.txs[i].plan[g] }

// served returns the keys that shard g serves, and those of them that are not locked.
func (e *explorer) served(g int) (keys, free set) {
	for k := range e.shards {
		if e.w.at[k] == u(g) {
			keys |= 1 << k
			if e.w.lock[k] == 0 {
				free |= 1 << k
			}
		}
	}
	return keys, free
}

// open reports whether neither lock on all keys blocks a step to which the two rules apply.
func (e *explorer) open(g int, holdRule, durableRule string) bool {
	return e.up(g) && (e.w.hold[g] == 0 || !rule(holdRule)) && (e.w.durable[g] == 0 || !rule(durableRule))
}

// admits reports whether shard g accepts a step of transaction i on the given keys.
func (e *explorer) admits(i, g int, keys set, needsHold string) bool {
	if _, free := e.served(g); keys&^free != 0 || !e.up(g) {
		return false
	}
	if e.w.hold[g] == u(i+1) {
		return e.w.txs[i].lasting.has(g) || !rule(uninterrupted)
	}
	return (!e.usesAll(i) || !rule(needsHold)) && e.open(g, holdStopsWrites, durableStopsWrites)
}

// time returns the time of a step of transaction i in shard g.
func (e *explorer) time(i, g int) u {
	if e.usesAll(i) && rule(holdFixesTime) {
		return e.w.txs[i].late
	}
	return e.w.late[g]
}

func (e *explorer) next(from *world, emit func(event, world)) {
	e.w, e.from, e.emit = *from, from, emit
	for i := range e.txs {
		e.nextTransaction(i)
		for g := range e.coordinator + 1 {
			e.nextHold(i, g)
			e.nextWriteBack(i, g)
		}
	}
	e.nextCommand()
	e.nextMigration()
	e.nextExpiry()
	if e.refusal && e.w.refusing == 0 {
		e.w.refusing = 1
		e.step(0, 0, "begins to refuse writes")
	}
	if e.outage && e.w.down == 0 {
		e.w.down = 1
		e.step(0, e.coordinator, "goes down")
	}
}

func (e *explorer) nextHold(i, g int) {
	w, t := &e.w, &e.w.txs[i]
	if w.hold[g] == u(i+1) && (t.outcome != none || rule(holdExpires)) {
		w.hold[g] = 0
		t.lasting &^= 1 << g
		e.step(i+1, g, "the hold ends")
	}
	if t.begun == 0 || t.outcome != none || !e.usesAll(i) || !e.up(g) || w.hold[g] != 0 {
		return
	}
	switch keys, free := e.served(g); {
	case keys != free && rule(holdAwaitsLocks), w.durable[g] != 0 && rule(durableStopsHolds):
	case !t.held.has(g):
		w.hold[g], t.plan[g], t.late = u(i+1), keys, w.late[g]
		t.held |= 1 << g
		t.lasting |= 1 << g
		e.step(i+1, g, "takes the hold")
	case w.faults > 0:
		w.faults--
		w.hold[g] = u(i + 1)
		e.step(i+1, g, "a duplicate request takes the hold again")
	}
}

// planned reports whether transaction i has all holds that it needs, and one shard for each key.
func (e *explorer) planned(i int) bool {
	t := &e.w.txs[i]
	every := set(1)<<len(e.shards) - 1
	covered := t.plan[0]|t.plan[1]|t.plan[2] == every && t.plan[0]+t.plan[1]+t.plan[2] == every
	if !e.usesAll(i) {
		return covered
	}
	return t.held == 2<<e.coordinator-1 && (covered || !rule(holdsCover))
}

func (e *explorer) nextTransaction(i int) {
	w, t := &e.w, &e.w.txs[i]
	if t.begun == 0 {
		t.begun, t.before, t.mustRefuse = 1, w.answered, w.refusing
		for g := range t.plan {
			t.plan[g], _ = e.served(g)
		}
		e.step(i+1, e.coordinator, "begins")
		return
	}
	if t.outcome != none {
		return
	}
	planned := e.planned(i)
	ready := planned
	for g := range e.coordinator {
		if planned || t.held.has(g) && !rule(holdsFirst) {
			ready = e.nextPrepare(i, g) && ready
		}
	}
	h := e.coordinator
	if ready && e.admits(i, h, e.keysAt(i, h), commitNeedsHold) && (t.refused == 0 || !rule(honoursRefusal)) {
		e.commit(i)
		e.step(i+1, h, "commits")
	}
	if !ready || e.up(h) { // Once the commit may have been sent, only its shard can decide.
		*t = operation{begun: 1, outcome: no, reply: no, locked: t.locked}
		e.step(i+1, h, "aborts")
	}
}

// nextPrepare emits the steps at participant g before the commit, and reports whether all are done.
func (e *explorer) nextPrepare(i, g int) bool {
	w, t, keys := &e.w, &e.w.txs[i], e.keysAt(i, g)
	mustScan := e.scans(i) && !t.scanned.has(g)
	if mustScan && e.admits(i, g, 0, scanNeedsHold) {
		served, _ := e.served(g)
		visible := w.data
		visible.expire(served, e.time(i, g))
		t.data.include(served&^e.named(i), visible) // The commit entry adds the named keys.
		t.scanned |= 1 << g
		e.step(i+1, g, "scans")
	}
	mustLock := (keys != 0 || e.locksDurably(i)) && !t.prepared.has(g)
	if mustLock && e.admits(i, g, keys, lockNeedsHold) {
		e.lock(i, g)
		t.prepared |= 1 << g
		if !e.delegated(i, g) {
			t.data.store(keys, w.data)
		}
		if g == 0 {
			t.refused = w.refusing
		}
		e.step(i+1, g, "locks")
	}
	return !mustScan && !mustLock
}

func (e *explorer) lock(i, g int) {
	w, keys := &e.w, e.keysAt(i, g)
	w.txs[i].locked |= 1 << g
	for k := range w.lock {
		if keys.has(k) {
			w.lock[k] = u(i + 1)
		}
	}
	if e.locksDurably(i) {
		w.durable[g] = u(i + 1)
	}
	if rule(lockExpires) {
		w.data.expire(keys, e.time(i, g))
	}
}

func (e *explorer) unlock(i, g int) {
	w := &e.w
	w.txs[i].locked &^= 1 << g
	w.txs[i].relocked &^= 1 << g
	for k := range w.lock {
		if w.lock[k] == u(i+1) && w.at[k] == u(g) {
			w.lock[k] = 0
		}
	}
	if w.durable[g] == u(i+1) {
		w.durable[g] = 0
	}
}

func (e *explorer) commit(i int) {
	w, t, h := &e.w, &e.w.txs[i], e.coordinator
	t.outcome, t.late, t.pending, t.sent = yes, e.time(i, h), t.prepared, t.prepared
	own, keys := e.keysAt(i, h), everything
	if e.usesAll(i) {
		own, _ = e.served(h)
	}
	for g := range h {
		if t.prepared.has(g) && e.delegated(i, g) {
			t.awaited |= 1 << g
			keys &^= t.plan[g]
		}
	}
	t.data.include(own, w.data)
	t.data.expire(own|e.named(i), t.late)
	e.execute(i, keys, &t.data, &t.got)
	w.data.store(own, t.data)
	e.reply(i)
}

// reply answers the client of a committed transaction, if no replies are missing.
func (e *explorer) reply(i int) {
	if t := &e.w.txs[i]; t.reply == none && (t.awaited == 0 || !rule(awaitsReplies)) {
		t.reply = yes
		e.w.answered |= 1 << i
	}
}

func (e *explorer) nextWriteBack(i, g int) {
	w, t := &e.w, &e.w.txs[i]
	if t.locked.has(g) && t.outcome != none && !t.pending.has(g) && w.down == 0 {
		e.unlock(i, g)
		e.step(i+1, g, "learns that no write-back is pending, and unlocks")
	}
	if t.outcome != yes || !t.prepared.has(g) {
		return
	}
	if t.sent.has(g) {
		e.writeBack(i, g)
		t.sent &^= 1 << g
		t.pending &^= 1 << g
		e.step(i+1, g, "receives and acknowledges the write-back")
	} else if t.pending.has(g) && w.down == 0 && rule(repeated) {
		t.sent |= 1 << g
		e.step(i+1, g, "the write-back is sent again")
	}
	if t.split.has(g) {
		t.split &^= 1 << g
		w.data.store(e.keysAt(i, g), t.data)
		e.step(i+1, g, "stores the transferred keys")
	}
	if w.faults > 0 {
		e.nextFault(i, g)
	}
}

func (e *explorer) nextFault(i, g int) {
	t := &e.w.txs[i]
	fault := func(what string) {
		e.w.faults--
		e.step(i+1, g, what)
	}
	e.writeBack(i, g)
	fault("receives a duplicate of the write-back")
	if t.sent.has(g) {
		t.sent &^= 1 << g
		fault("the write-back is lost")
	}
	if !t.locked.has(g) && e.admits(i, g, e.keysAt(i, g), lockNeedsHold) {
		e.lock(i, g)
		t.relocked |= 1 << g
		fault("a duplicate request locks again")
	}
	if t.reply == none && t.awaited.has(g) {
		if t.reply = uncertain; !rule(lostIsUncertain) {
			t.reply = no
		}
		fault("the replies cannot reach the client's node")
	}
}

// writeBack applies the entry that unlocks participant g.
func (e *explorer) writeBack(i, g int) {
	w, t, keys := &e.w, &e.w.txs[i], e.keysAt(i, g)
	stale := !t.locked.has(g) && rule(needsLock) || t.relocked.has(g) && rule(numberedLock)
	e.unlock(i, g)
	present, _ := e.served(g)
	if w.moved == imported && e.move.to == g {
		present |= 1 << e.move.key
	}
	switch {
	case stale:
	case e.delegated(i, g):
		e.runDelegated(i, g, keys&present)
	case !rule(flushThenStore):
		w.data.store(keys, t.data)
		e.changeAll(i, present)
	case !rule(oneEntry):
		e.changeAll(i, present)
		t.split |= 1 << g
	default:
		e.changeAll(i, present)
		w.data.store(keys&present, t.data)
	}
}

// changeAll runs the flushes and swaps of transaction i on the given keys.
func (e *explorer) changeAll(i int, keys set) {
	for _, x := range e.txs[i] {
		for k, v := range e.w.data {
			if x.key == everyKey && keys.has(k) {
				e.w.data[k] = apply(v, x.do, i+1)
			}
		}
	}
}

func (e *explorer) runDelegated(i, g int, keys set) {
	w, t := &e.w, &e.w.txs[i]
	data, got, late := w.data, t.got, t.late
	if !rule(commitTime) {
		late = w.late[g]
	}
	data.expire(keys, late)
	visible := data
	e.execute(i, keys, &data, &got)
	refused := g == 0 && w.refusing == 1 && !rule(neverRefused)
	if !refused && (data != visible || rule(writeBackExpires)) {
		w.data = data
	}
	if t.reply == none {
		t.got = got
		t.awaited &^= 1 << g
		e.reply(i)
	}
}

func (e *explorer) nextCommand() {
	w := &e.w
	for j, x := range e.commands {
		id, g := len(w.txs)+j, int(w.at[x.key])
		holdRule, durableRule := holdStopsWrites, durableStopsWrites
		if x.do == get {
			holdRule, durableRule = holdStopsReads, durableStopsReads
		}
		if w.answered.has(id) || g == nowhere || w.lock[x.key] != 0 || !e.open(g, holdRule, durableRule) {
			continue
		}
		visible := w.data
		visible.expire(everything, w.late[g])
		w.commands[j].before, w.commands[j].got = w.answered, visible[x.key]
		w.answered |= 1 << id
		if x.do != get { // A read hides an expired key, but does not delete it.
			w.data[x.key] = apply(visible[x.key], x.do, id+1)
		}
		e.step(id+1, g, "runs")
	}
}

func (e *explorer) nextMigration() {
	if e.move == nil {
		return
	}
	w, k, to := &e.w, e.move.key, e.move.to
	switch from := int(e.shards[k]); {
	case w.moved == 0 && e.open(from, holdKeepsSlots, durableKeepsSlots) && (w.lock[k] == 0 || !rule(lockKeepsSlot)):
		w.moved, w.at[k], w.lock[k] = sealed, nowhere, 0
		e.step(0, from, "seals the slot")
	case w.moved == sealed && (w.durable[to] == 0 || !rule(durableStopsImport)):
		w.moved = imported
		e.step(0, to, "imports the slot's keys")
	case w.moved == imported && w.durable[to] == 0 && (w.hold[to] == 0 || !rule(holdStopsArrival)):
		w.moved, w.at[k] = takenOver, u(to)
		e.step(0, to, "takes over the slot")
	}
}

func (e *explorer) nextExpiry() {
	w := &e.w
	for g := 0; e.expiring != 0 && g <= e.coordinator; g++ {
		if w.late[g] == 0 {
			if w.late[g] = 1; !e.skew {
				w.late = [3]u{1, 1, 1}
			}
			e.step(0, g, "the deadline passes")
		} else if e.open(g, holdStopsExpiry, durableStopsWrites) {
			keys, free := e.served(g)
			if rule(lockStopsExpiry) {
				keys = free
			}
			if w.data.expire(keys, 1); w.data != e.from.data {
				e.step(0, g, "deletes expired keys")
			}
		}
	}
}

// wrong returns the problem of a final state, if it has one.
func (e *explorer) wrong(w *world) string {
	e.succeeded = e.succeeded || !slices.ContainsFunc(w.txs[:len(e.txs)], func(t operation) bool { return t.reply != yes })
	for j := range e.commands {
		if !w.answered.has(len(w.txs) + j) {
			return "a command is blocked permanently"
		}
	}
	if e.outage {
		return "" // The named keys may remain locked, so the data is not final.
	}
	for _, t := range w.txs[:len(e.txs)] {
		if t.reply == none || t.locked|t.pending != 0 {
			return "a client, a lock or a write-back waits permanently"
		}
		if t.outcome == yes && t.mustRefuse == 1 {
			return "a transaction wrote to a shard that refused writes throughout"
		}
	}
	if !e.serial(w, e.initial().data, 0) {
		return fmt.Sprintf("not strictly serializable: transactions read %o and %o, commands %o, and the data is %o",
			w.txs[0].got, w.txs[1].got, values{w.commands[0].got, w.commands[1].got, w.commands[2].got}, w.data)
	}
	return ""
}

// serial reports whether the operations that are not yet placed can run on data in an order that
// respects real time and explains the final state w. All keys with the deadline expire at once.
func (e *explorer) serial(w *world, data values, placed set) bool {
	if w.answered&^placed == 0 && data == w.data {
		return true
	}
	for i := range e.txs {
		if t := &w.txs[i]; t.reply != no && !placed.has(i) && t.before&^placed == 0 {
			v, got := data, replies{}
			e.execute(i, everything, &v, &got)
			if (t.reply == uncertain || got == t.got) && e.serial(w, v, placed|1<<i) {
				return true
			}
		}
	}
	for j, x := range e.commands {
		if id, o := len(w.txs)+j, w.commands[j]; !placed.has(id) && o.before&^placed == 0 && o.got == data[x.key] {
			v := data
			if v[x.key] = apply(o.got, x.do, id+1); e.serial(w, v, placed|1<<id) {
				return true
			}
		}
	}
	v := data
	v.expire(everything, 1)
	return v != data && e.serial(w, v, placed)
}

func (e *explorer) initial() world {
	w := world{faults: e.faults}
	for k, g := range e.shards {
		w.at[k], w.data[k] = g, persistent
		if e.expiring.has(k) {
			w.data[k] = volatile
		}
	}
	return w
}

// TestWriteBackModel searches the scenarios of delegation and of the lock on all keys.
func TestWriteBackModel(t *testing.T) {
	for _, s := range scenarios {
		checkRules(t, s.name, s.without, func() (int, string, []string) {
			e := &explorer{scenario: s, coordinator: int(slices.Max(s.shards))}
			states, problem, way := search(e.initial(), e.next, e.wrong)
			if problem == "" && off == "" && !e.succeeded {
				problem = "the transactions never succeed"
			}
			return states, problem, way
		})
	}
}
