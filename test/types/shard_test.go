package types

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
)

// These checks cover the mechanisms of a shard's state machine.

// checkMemory checks that replicas agree on the content and its size, whatever their history.
func checkMemory(t *testing.T, v *value) {
	m := v.machine(t)
	m.restartReplica(t)
	for _, args := range slices.Concat(v.changes(v.key, 1), v.commands("random", v.key, 0)) {
		must(t, m, args...)
		m.recount(t)
	}
	m.restartReplica(t)
	run(t, m, v.commands("read", v.key, 0)) // Only the primary runs reads.
	m.compare(t)
	expect(t, m, "1", "UNLINK", v.key)
	if used := m.Keyspace().Used(); used != 0 {
		t.Errorf("the empty keyspace counts %d bytes", used)
	}
}

// checkKeyCommands runs the commands that accept a key of any type.
func checkKeyCommands(t *testing.T, v *value) {
	m, other := newMachine(t), v.sibling("other")
	must(t, m, "RESTORE", other, "5000", v.dump)
	refused(t, m, "BUSYKEY", "RESTORE", other, "0", v.dump)
	if v.typ != nil {
		again := newMachine(t) // The payload of a series includes its key.
		must(t, again, "RESTORE", v.key, "0", string(must(t, m, "DUMP", other).Str))
		expect(t, again, v.dump, "DUMP", v.key)
		expect(t, m, "raw", "OBJECT", "ENCODING", other)
		for _, name := range []string{"GET", "INCR", "LPOP", "SCARD", "ZCARD", "HLEN", "XLEN", "PFCOUNT", "SORT"} {
			refused(t, m, "WRONGTYPE", name, other)
		}
	}
	must(t, m, "RENAME", other, v.key)
	run(t, m, v.changes(v.key, 1))
	expect(t, m, "5000", "PTTL", v.key)
	expect(t, m, "1", "PERSIST", v.key)
	v.want(t, m, v.key, v.after[1], "the value after RESTORE, RENAME and a change")

	for _, create := range v.otherTypes(t, other) {
		run(t, m, create)
		for _, args := range slices.Concat(v.changes(other, 1), v.commands("read", other, 0)) {
			if slices.Contains([]string{"BF.MEXISTS", "CF.MEXISTS", "CF.COUNT"}, args[0]) {
				must(t, m, args...) // As in Redis, these find no item.
				continue
			}
			refused(t, m, "", args...) // Not all of Redis's modules reply WRONGTYPE.
		}
		scan := must(t, m, "SCAN", "0", "COUNT", "100000", "TYPE", strings.ToUpper(v.typeName))
		if keys := scan.Elems[1].Strings(); !slices.Equal(keys, []string{v.key}) {
			t.Errorf("SCAN TYPE returns %q", keys)
		}
		expect(t, m, "1", "DEL", other)
	}

	expect(t, m, "1", "COPY", v.key, other)
	must(t, m, "SET", other, "text", "PX", "10")
	expect(t, m, "text", "GET", other)
	expect(t, m, "1", "PEXPIRE", v.key, "10")
	m.recount(t)
	m.now += 11
	expect(t, m, "none", "TYPE", v.key)
	if used := m.Keyspace().Used(); used != 0 {
		t.Errorf("the keyspace counts %d bytes after all keys have expired", used)
	}
}

// otherTypes returns commands that create a string, a hash and an object, except for v's own type.
func (v *value) otherTypes(t *testing.T, key string) (all [][][]string) {
	for _, name := range []string{"string", "hash", "Sample-MG"} {
		if name != v.typeName {
			r, err := readRecipe(name)
			noError(t, err)
			all = append(all, r.commands("create", key, 0))
		}
	}
	return all
}

// onUnlock is a lock that runs a function whenever a snapshot lets writers in.
type onUnlock func()

func (onUnlock) Lock()     {}
func (f onUnlock) Unlock() { f() }

// checkSnapshot checks that a snapshot contains no write from after its start.
func checkSnapshot(t *testing.T, v *value) {
	// The snapshot reaches slot 0 before it first releases the lock.
	m, key := newMachine(t), tag(0)
	v.put(t, m, key)
	want := m.snapshot(t)
	v.want(t, m.restore(t, want), key, v.after[0], "the value from a snapshot")

	early, late, n := m.BeginSnapshot(), m.BeginSnapshot(), 0
	got := m.finish(t, early, onUnlock(func() {
		if n++; n <= 2 {
			run(t, m, v.changes(key, n))
		}
	}))
	if !bytes.Equal(got, want) {
		t.Error("a snapshot is affected by changes made while it writes the key")
	}
	v.want(t, m, key, v.after[2], "the value that was changed during a snapshot")
	if v.after[2].digest == v.after[0].digest {
		t.Error("the encoding does not show the changes, so a comparison of replicas would miss them")
	}
	must(t, m, "DEL", key)
	if !bytes.Equal(m.finish(t, late, &sync.Mutex{}), want) {
		t.Error("a snapshot is affected by changes made before it reaches the key")
	}
}

// checkEffects replays the effects of each write at another time, and with other random numbers.
func checkEffects(t *testing.T, v *value) {
	m, replica := newMachine(t), newMachine(t)
	replica.now += 12345
	m.Record(true, 0)
	replay := func(args []string) {
		must(t, m, args...)
		effects, _ := m.takeEffects(t)
		run(t, replica, effects)
	}
	for _, args := range v.build {
		replay(args)
	}
	v.want(t, replica, v.key, v.after[0], "the value built from effects (does each write call Changed?)")
	before := v.after[0]
	for _, args := range slices.Concat(v.changes(v.key, 1), v.commands("random", v.key, 0)) {
		var watch fsm.Watch
		m.Waiting.Watch(&watch, 0, []byte(v.key), m.now)
		replay(args)
		after := v.stateAt(t, m, v.key)
		if after != before && !watch.Dirty() {
			t.Errorf("WATCH misses %s, which must call Changed", args[0])
		}
		m.Waiting.Unwatch(&watch)
		v.want(t, replica, v.key, after, "the value after the effects of "+args[0])
		before = after
	}
}

// checkRollback runs scripts that write and then need a key of another shard, which undoes them.
func checkRollback(t *testing.T, v *value) {
	m, other := v.machine(t), v.sibling("other")
	m.restartReplica(t)
	used := m.Keyspace().Used()
	for _, commands := range [][][]string{
		v.changes(v.key, 2),
		slices.Concat([][]string{{"RENAME", v.key, other}}, v.changes(other, 2)),
		slices.Concat([][]string{{"DEL", v.key}}, v.commands("create", v.key, 0), v.commands("create", other, 0)),
	} {
		elsewhere := tag(slotOf(v.key) ^ 1)
		ops := []fsm.Op{opOf(t, script(v.key, commands, elsewhere))}
		if r := m.apply(t, ops...); ops[0].Result.Status != fsm.NeedsKeys {
			t.Fatalf("the script does not ask for the undeclared key: %.200q", r)
		}
		v.want(t, m, v.key, v.after[0], "the value after the rollback of "+commands[0][0])
		expect(t, m, "0", "EXISTS", other)
		if got := m.Keyspace().Used(); got != used {
			t.Errorf("the keyspace counts %d bytes after a rollback, want %d", got, used)
		}
	}
	run(t, m, v.changes(v.key, 1))
	v.want(t, m, v.key, v.after[1], "the value that was changed after a rollback")
	m.compare(t)
}

// checkMigrationParts migrates the value's slot. The value changes after the first batch, and the
// receiver's replica restarts from a snapshot in the middle of the second attempt.
func checkMigrationParts(t *testing.T, v *value) {
	from, to := v.machine(t), newShard(t, &fsm.SlotSet{})
	must(t, from, "PEXPIRE", v.key, "5000")
	to.restartReplica(t)
	ticket := fsm.Ticket("move", 1, 1, 1, 1)
	to.mustApply(t, fsm.Take(ticket, v.slots())...)
	out := from.Transfer.BeginOutgoing(v.slots())
	out.InParts = true
	defer out.End()

	var batches, incomplete uint64
	for _, next := range []func([]byte, int) ([]byte, int, bool, error){out.Next, out.Again} {
		for more := true; more; {
			batch, _, left, err := next(nil, chunkBytes)
			noError(t, err)
			ops, err := fsm.Incoming(batch)
			noError(t, err)
			batches, more = batches+1, left
			to.mustApply(t, fsm.Into(ticket, batches, ops))
			if batches == 1 {
				run(t, from, v.changes(v.key, 1))
			}
			if to.Keyspace().DB(keyspace.Aside).Len() > 0 {
				if incomplete++; incomplete <= 4 {
					to.restartReplica(t)
				}
			}
		}
	}
	if v.large && len(v.dump) > 1<<20 && incomplete < 3 {
		t.Errorf("the value was incomplete after only %d batches", incomplete)
	}
	to.mustApply(t, fsm.Gain(v.slots(), 2)...)
	expect(t, to, "5000", "PTTL", v.key)
	must(t, to, "PERSIST", v.key)
	v.want(t, to, v.key, v.after[1], "the migrated value")
	to.compare(t)
	if n := to.Keyspace().DB(keyspace.Aside).Len(); n != 0 {
		t.Errorf("%d incomplete values are left", n)
	}
}

// checkTransactionParts sends the value in parts to the coordinating shard of a transaction. Each
// part arrives during a snapshot, and at a replica that has just restarted from one.
func checkTransactionParts(t *testing.T, v *value) {
	to := newShard(t, &fsm.SlotSet{})
	held := fsm.HeldKey{Key: []byte(v.key), Aside: &v.machine(t).entry(t, v.key).Value}
	noError(t, held.Grow(&fsm.Across{ID: "tx", Tick: to.KeyLoans.Ticks()}, 1, 1, func(part fsm.Op) error {
		want := to.compare(t)
		to.replica = to.restore(t, want)
		open := to.BeginSnapshot()
		to.mustApply(t, part)
		if !bytes.Equal(to.finish(t, open, &sync.Mutex{}), want) {
			t.Error("a snapshot contains a part that arrived after its start")
		}
		return nil
	}))
	if !bytes.Contains(to.compare(t), encode(held.Aside.Object(), chunkBytes)) {
		t.Error("the shard does not have the value after its last part")
	}
}
