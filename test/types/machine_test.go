package types

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/wire"
)

// machine is a shard's state machine in this process. Each command is one log entry.
type machine struct {
	*fsm.Machine
	options fsm.Options
	level   rules.Level
	now     int64
	replica *machine // If set, it applies the same entries.
}

func newMachine(t *testing.T) *machine { return machineWith(t, fsm.Options{Databases: 1}) }

func machineWith(t *testing.T, o fsm.Options) *machine {
	m := &machine{Machine: fsm.New(o), options: o, level: rules.Newest, now: 1_700_000_000_000}
	t.Cleanup(m.Drop)
	return m
}

// newShard returns one of several shards, which serves only the given slots.
func newShard(t *testing.T, slots *fsm.SlotSet) *machine {
	m := machineWith(t, fsm.Options{Databases: 1, Shard: true})
	m.mustApply(t, fsm.Own(slots, 1)...)
	return m
}

// machine returns a shard that serves only the value's slot, and has built the value by commands.
func (v *value) machine(t *testing.T) *machine {
	m := newShard(t, v.slots())
	run(t, m, v.build)
	return m
}

func (v *value) slots() *fsm.SlotSet {
	var slots fsm.SlotSet
	slots.Add(slotOf(v.key), slotOf(v.key))
	return &slots
}

// sibling returns another key in the value's slot.
func (v *value) sibling(name string) string { return "{" + v.key + "}" + name }

func slotOf(key string) uint16 { return hashslot.Of([]byte(key)) }

// tag returns a key, or a prefix for keys, in the given slot.
func tag(slot uint16) string { return fmt.Sprintf("{%s}", hashslot.Tag(slot)) }

func opOf(t *testing.T, args []string) fsm.Op {
	t.Helper()
	op := fsm.Op{Slot: -1}
	for _, arg := range args {
		op.Args = append(op.Args, []byte(arg))
	}
	if op.Cmd = fsm.CommandNamed(op.Args); op.Cmd == nil || !op.Cmd.ArityOK(len(args)) {
		t.Fatalf("%.40q: unknown command, or wrong number of arguments", args)
	}
	if keys, _ := op.Cmd.AppendKeys(nil, op.Args); len(keys) > 0 {
		op.Slot = int(slotOf(args[keys[0]]))
	}
	return op
}

// apply runs one entry, and returns its replies.
func (m *machine) apply(t *testing.T, ops ...fsm.Op) []byte {
	t.Helper()
	index, u := m.Index()+1, &fsm.Unit{Ops: ops, Reply: &resp.Writer{Proto: 2}}
	header := fsm.Header{Rules: m.level, Time: m.now, Seed: uint64(m.now) * index, Seq: index, Expire: 10}
	entry, _ := fsm.AppendUnit(fsm.AppendHeader(nil, header), u, 0, m.now, index-1)
	noError(t, m.Apply(index, entry, []*fsm.Unit{u}))
	if m.replica != nil {
		noError(t, m.replica.Apply(index, entry, nil))
	}
	return u.Reply.Buf
}

// mustApply is apply for internal commands, none of which may fail.
func (m *machine) mustApply(t *testing.T, ops ...fsm.Op) {
	t.Helper()
	if r := m.apply(t, ops...); bytes.HasPrefix(r, []byte("-")) || bytes.Contains(r, []byte("\n-")) {
		t.Fatalf("an internal command failed: %.200q", r)
	}
}

func (m *machine) do(t *testing.T, args ...string) wire.Reply {
	t.Helper()
	op := opOf(t, args)
	r, err := wire.Parse(m.apply(t, op))
	noError(t, err)
	for _, arg := range op.Args {
		clear(arg) // A session reuses its buffer, so handlers must copy what they keep.
	}
	return r
}

func (m *machine) digest(_ *testing.T, key string) string {
	return fmt.Sprintf("%x", m.DigestValue(0, []byte(key)))
}

func (m *machine) entry(t *testing.T, key string) *keyspace.Entry {
	t.Helper()
	e := m.Keyspace().DB(0).Find(slotOf(key), []byte(key))
	if e == nil {
		t.Fatalf("key %s is missing", key)
	}
	return e
}

// store puts an object directly into the keyspace.
func (m *machine) store(key string, o keyspace.Object) {
	ks := m.Keyspace()
	ks.Delete(0, slotOf(key), []byte(key))
	ks.Add(0, slotOf(key), []byte(key), keyspace.NewObjectValue(o))
	ks.Settle()
}

// snapshot returns the bytes whose hash the comparison of replicas uses.
func (m *machine) snapshot(t *testing.T) []byte {
	t.Helper()
	return m.finish(t, m.BeginSnapshot(), &sync.Mutex{})
}

// finish writes and releases a snapshot.
func (m *machine) finish(t *testing.T, s *fsm.Snapshot, lock sync.Locker) []byte {
	t.Helper()
	defer s.Release()
	file := bytes.NewBuffer(make([]byte, 0, m.Keyspace().Used()))
	_, err := s.Plain().WriteTo(file, lock)
	noError(t, err)
	return file.Bytes()
}

// restore returns a machine like m that starts from a snapshot.
func (m *machine) restore(t *testing.T, snapshot []byte) *machine {
	t.Helper()
	restored, err := fsm.Restore(bytes.NewReader(snapshot), m.options)
	noError(t, err)
	t.Cleanup(restored.Drop)
	return &machine{Machine: restored, options: m.options, level: m.level, now: m.now}
}

// compare fails the test if the replica, if any, differs from m. It returns m's snapshot.
func (m *machine) compare(t *testing.T) []byte {
	t.Helper()
	m.recount(t)
	snapshot := m.snapshot(t)
	if m.replica == nil {
		return snapshot
	}
	if !bytes.Equal(snapshot, m.replica.snapshot(t)) {
		t.Fatal("a replica that started from a snapshot differs from its primary")
	}
	if got, want := m.replica.Keyspace().Used(), m.Keyspace().Used(); got != want {
		t.Fatalf("a replica counts %d bytes and its primary %d: MemUsage must depend only on content", got, want)
	}
	return snapshot
}

// restartReplica compares the replica, and replaces it with one that starts from a snapshot.
func (m *machine) restartReplica(t *testing.T) {
	t.Helper()
	m.replica = m.restore(t, m.compare(t))
}

func (m *machine) recount(t *testing.T) {
	t.Helper()
	if used, sum := m.Keyspace().Used(), m.Keyspace().Recount(); used != sum {
		t.Fatalf("the keyspace counts %d bytes, but its keys add up to %d", used, sum)
	}
}

// takeEffects returns the recorded commands, without those for transactions and databases.
func (m *machine) takeEffects(t *testing.T) (all [][]string, _ []fsm.Requirement) {
	t.Helper()
	e := m.TakeEffects()
	for effects := bufio.NewReader(bytes.NewReader(e.Commands)); ; {
		raw, err := wire.ReadRaw(effects, nil)
		if errors.Is(err, io.EOF) {
			return all, e.Required
		}
		noError(t, err)
		r, err := wire.Parse(raw)
		noError(t, err)
		if effect := r.Strings(); !slices.Contains([]string{"SELECT", "MULTI", "EXEC"}, effect[0]) {
			all = append(all, effect)
		}
	}
}
