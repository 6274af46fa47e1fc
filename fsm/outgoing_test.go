package fsm

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// mover is two groups, each with two replicas, and slots on their way from one to the other.
type mover struct {
	t        *testing.T
	r        *rand.Rand
	g        *generator
	from, to *pair
	slots    SlotSet
	ticket   string
	tries    uint32
	pieces   uint64
	out      *Outgoing
	began    int  // attempts
	snapshot int  // replicas that were restored meanwhile
	sealed   bool // clients' commands are refused
}

var clusterOptions = Options{Databases: 1, Cluster: true,
	Redirect: func(w *resp.Writer, slot uint16) { w.Buf = fmt.Appendf(w.Buf, "-MOVED %d 127.0.0.1:1\r\n", slot) }}

func newMover(t *testing.T, seed uint64) *mover {
	r := rand.New(rand.NewPCG(seed, 5))
	x := &mover{t: t, r: r, g: newGenerator(r), from: newPair(t, clusterOptions), to: newPair(t, clusterOptions)}
	x.from.level, x.to.level = rules.Newest, rules.Newest-rules.Level(r.IntN(2)) // the other leader may not have heard of a new level yet
	x.g.clustered, x.g.dbs = true, 1
	// The generator's keys are in few slots: some of them move.
	keyed := map[uint16]bool{}
	for range 200 {
		keyed[hashslot.Of(x.g.key(&Command{}, r.IntN(2)))] = true
	}
	n := 0
	for slot := range uint16(hashslot.Count) {
		if keyed[slot] {
			if n++; n%3 != 0 {
				x.slots.Add(slot, slot)
			}
		}
	}
	var all SlotSet
	all.Add(0, hashslot.Count-1)
	for _, p := range []*pair{x.from, x.to} {
		p.level = rules.Newest
		p.apply(0, Limit("proto-max-bulk-len", 1<<20)) // comparing hundreds of megabytes takes minutes
	}
	x.from.apply(0, Own(&all, 1)...)
	x.to.apply(0, Own(&SlotSet{}, 1)...)
	return x
}

// write has clients write to the group that gives the slots.
func (x *mover) write(entries int) {
	x.t.Helper()
	for range entries {
		x.from.now += x.r.Int64N(50)
		x.g.now = x.from.now
		var ops []Op
		for range 1 + x.r.IntN(4) {
			ops = append(ops, x.g.op())
		}
		x.from.apply(x.r.IntN(3), ops...)
	}
}

// rejoin replaces a replica by one that begins with a snapshot of the other.
func (x *mover) rejoin(p *pair) {
	x.t.Helper()
	x.snapshot++
	m, err := Restore(strings.NewReader(string(snapshot(x.t, p.leader))), clusterOptions)
	if err != nil {
		x.t.Fatal(err)
	}
	m.TakeOver(p.follower)
	p.follower = m
}

func (x *mover) begin() {
	x.t.Helper()
	x.tries++
	x.began++
	_, epoch := x.from.leader.Owned()
	x.ticket, x.pieces = Ticket("m", 1, epoch, 7, x.tries), 0
	x.must(Take(x.ticket, &x.slots)...)
	for x.to.leader.Transfer.KeysIn(&x.slots) > 0 {
		x.must(Clear(x.ticket, 1+x.r.IntN(20)))
	}
	x.out = x.from.leader.Transfer.BeginOutgoing(&x.slots)
	x.out.InParts = true
}

// must runs steps in the group that gets the slots, and fails if one replies an error.
func (x *mover) must(ops ...Op) {
	x.t.Helper()
	if reply := x.to.apply(0, ops...); strings.Contains("\n"+string(reply), "\n-") {
		x.t.Fatalf("%q", reply)
	}
}

// piece sends one, sometimes twice. It reports whether there are more.
func (x *mover) piece(next func([]byte, int) ([]byte, int, bool, error)) (more bool, err error) {
	x.t.Helper()
	b, _, more, err := next(nil, x.r.IntN(300))
	if err != nil {
		return false, err
	}
	ops, err := Incoming(b)
	if err != nil {
		x.t.Fatal(err)
	}
	x.pieces++
	x.to.now = max(x.to.now, x.from.leader.Now()) // as store.Group.SeenUntil does
	x.must(Into(x.ticket, x.pieces, ops))
	if x.r.IntN(4) == 0 && x.pieces > 1 {
		x.must(Into(x.ticket, x.pieces-uint64(x.r.IntN(2)), append([]Op{}, ops...))) // late, or again
	}
	return more, nil
}

// checkSize checks that DBSIZE counts exactly the keys in the slots that a shard owns, and so omits
// those that are arriving or have left.
func (x *mover) checkSize(p *pair) {
	x.t.Helper()
	want := 0
	p.leader.ks.DB(0).Scan(0, math.MaxInt, func(e *keyspace.Entry) {
		if p.leader.owned.Has(hashslot.Of([]byte(e.Key()))) {
			want++
		}
	})
	p.want("DBSIZE", fmt.Sprintf(":%d\r\n", want))
}

// move moves the slots, beginning again whenever changes were missed.
func (x *mover) move() {
	x.t.Helper()
	for {
		x.begin()
		if x.copy() {
			break
		}
	}
	x.from.apply(0, Seal(&x.slots)...)
	x.out.Seal() // as the node does before the last batches
	x.sealed = true
	if x.r.IntN(2) == 0 {
		x.write(3) // refused where they are about these slots
	}
	for more := true; more; {
		var err error
		if more, err = x.piece(x.out.Again); errors.Is(err, ErrOutgoingLost) { // by FLUSHALL
			owned, epoch := x.from.leader.Owned()
			_, seal := x.from.leader.Transfer.Sealed()
			x.from.apply(0, Lift(seal, owned, epoch)...)
			x.sealed = false
			x.move()
			return
		} else if err != nil {
			x.t.Fatal(err)
		}
	}
	x.out.End()
}

// copy copies the keys while clients write. False: changes were missed, or the copying is given up.
func (x *mover) copy() bool {
	x.t.Helper()
	next, rounds := x.out.Next, 3
	for {
		x.write(x.r.IntN(4))
		if x.r.IntN(12) == 0 {
			x.rejoin([]*pair{x.from, x.to}[x.r.IntN(2)])
		}
		more, err := x.piece(next)
		switch {
		case errors.Is(err, ErrOutgoingLost), x.r.IntN(25) == 0:
			return false
		case err != nil:
			x.t.Fatal(err)
		case !more:
			if next = x.out.Again; rounds == 0 {
				return true
			}
			rounds--
		}
	}
}

// contents returns what is at the keys of the slots, sorted as in a digest, and how many there are that time hasn't ended.
func (x *mover) contents(m *Machine, now int64) map[string]string {
	out := map[string]string{}
	x.slots.Ranges(func(first, last uint16) {
		for slot := first; slot <= last; slot++ {
			for _, db := range []int{0, keyspace.Aside} {
				d := m.ks.DB(db).Slot(slot)
				for i := range d.Len() {
					if e := d.At(i); e.ExpireAt() == 0 || e.ExpireAt() > now {
						out[fmt.Sprint(db, e.Key())] = fmt.Sprintf("%d %s %x", e.ExpireAt(), e.Kind(), m.DigestValue(db, []byte(e.Key())))
					}
				}
			}
		}
	})
	return out
}

// TestMovedKeysAreWhole: clients write while slots are copied, pieces come twice, attempts are broken off, replicas begin anew from
// snapshots. In the end the group that gets the slots has exactly what the other one had, and all replicas agree.
func TestMovedKeysAreWhole(t *testing.T) {
	keys, attempts, snapshots := 0, 0, 0
	// Twelve moves at least, and on until one of them had to begin again.
	for n := 0; n < 12 || n < 200 && (keys < 50 || attempts <= n); n++ {
		seed := seeds.New(t)
		if *randomSeed != 0 {
			seed = *randomSeed
		}
		x := newMover(t, seed)
		x.write(60)
		x.move()
		x.checkSize(x.to)
		x.to.apply(0, Gain(&x.slots, 2)...)
		x.checkSize(x.to)
		had, got := x.contents(x.from.leader, x.to.now), x.contents(x.to.leader, x.to.now)
		for key, value := range had {
			if got[key] != value {
				t.Errorf("%q: had %s, got %q", key, value, got[key])
			}
		}
		for key := range got {
			if had[key] == "" {
				t.Errorf("%q has come from nowhere", key)
			}
		}
		// The seal is lifted, and what has left is deleted.
		_, at := x.from.leader.Transfer.Sealed()
		var rest SlotSet
		rest.Add(0, hashslot.Count-1)
		for i := range rest {
			rest[i] &^= x.slots[i]
		}
		x.from.apply(0, Lift(at, &rest, 2)...)
		for x.from.leader.Transfer.Strangers() != nil {
			x.checkSize(x.from)
			x.from.apply(0, Purge(x.from.leader.Transfer.Strangers(), 7)...)
		}
		if n := x.from.leader.Transfer.KeysIn(&x.slots); n != 0 {
			t.Errorf("%d keys are left behind", n)
		}
		if x.to.leader.Transfer.Takes() != nil {
			t.Errorf("keys are still awaited: %q", x.to.leader.Transfer.Takes())
		}
		x.write(5)
		for _, p := range []*pair{x.from, x.to} {
			p.compare()
			x.rejoin(p)
			p.compare()
		}
		keys, attempts, snapshots = keys+len(got), attempts+x.began, snapshots+x.snapshot
		if t.Failed() {
			return
		}
	}
	t.Logf("%d keys, %d attempts, %d snapshots", keys, attempts, snapshots)
	if keys < 50 || attempts <= 12 {
		t.Error("hardly anything has happened: that proves nothing")
	}
}

// pieceOf returns RESTORE of a string, as a piece has it.
func pieceOf(t *testing.T, key, value string) []Op {
	t.Helper()
	p := newPair(t, clusterOptions)
	var all SlotSet
	all.Add(0, hashslot.Count-1)
	p.apply(0, Own(&all, 1)...)
	p.doWords("SET " + key + " " + value)
	b, _, _, err := p.leader.Transfer.BeginOutgoing(&all).Next(nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	ops, err := Incoming(b)
	if err != nil {
		t.Fatal(err)
	}
	return ops
}

// TestLateAttempts: who was replaced as a group's leader, and messages that are late, change nothing of a later attempt.
func TestLateAttempts(t *testing.T) {
	p := newPair(t, clusterOptions)
	p.apply(0, Own(&SlotSet{}, 1)...)
	var slot SlotSet
	at := hashslot.Of([]byte("k"))
	slot.Add(at, at)
	first, second := Ticket("m", 1, 5, 7, 9), Ticket("m", 1, 5, 8, 1)
	run := func(want string, ops ...Op) {
		t.Helper()
		if reply := string(p.apply(0, ops...)); !strings.Contains(reply, want) {
			t.Errorf("%q, want %q", reply, want)
		}
	}
	run("+OK", Take(first, &slot)...)
	run("*", Into(first, 1, pieceOf(t, "k", "old")))
	run("+OK", Take(second, &slot)...)
	run(":1", Clear(second, 10))
	run(errMissingChunk, Into(second, 2, nil))
	run("*", Into(second, 1, pieceOf(t, "k", "new")))
	run("*", Into(second, 2, nil))

	run(errTakesLate, Take(first, &slot)...)
	run(":0", Clear(first, 10))
	run(errNoImport, Into(first, 2, pieceOf(t, "k", "old")))
	run("+OK", Drop(first))
	run("+OK", Into(second, 1, pieceOf(t, "k", "old"))) // it has come before
	run("+OK", Take(second, &slot)...)
	run(":0", Clear(second, 10))
	run("+OK", Op{Cmd: writeNamed("FLUSHALL"), Args: [][]byte{[]byte("FLUSHALL")}, Slot: -1}) // of this group's own keys

	p.apply(0, Gain(&slot, 6)...)
	if reply := p.doWords("GET k"); reply != "$3\r\nnew\r\n" {
		t.Errorf("GET: %q", reply)
	}
	run(errTakesOwn, Take(Ticket("m", 1, 9, 9, 9), &slot)...)
	run("+OK", Op{Cmd: writeNamed("FLUSHALL"), Args: [][]byte{[]byte("FLUSHALL")}, Slot: -1})
	if reply := p.doWords("GET k"); reply != "$-1\r\n" {
		t.Errorf("GET after FLUSHALL: %q", reply)
	}
}

// TestLiftedTwice: two leaders lift the same seal, one after the other. A replica that began anew in between does what the others do.
func TestLiftedTwice(t *testing.T) {
	x := newMover(t, 1)
	x.from.apply(0, Seal(&x.slots)...)
	_, at := x.from.leader.Transfer.Sealed()
	x.from.apply(0, Lift(at, &x.slots, 2)...)
	x.rejoin(x.from)
	x.from.apply(0, Lift(at, &SlotSet{}, 3)...)
	x.from.compare()
	if owned, _ := x.from.leader.Owned(); *owned != x.slots {
		t.Error("a seal that is lifted already was lifted again")
	}
}

// TestSeals: a seal is lifted only by who knows of it, and by no leader of the past; a watched key in such a slot counts as
// changed.
func TestSeals(t *testing.T) {
	p := newPair(t, clusterOptions)
	var all, one SlotSet
	all.Add(0, hashslot.Count-1)
	at := hashslot.Of([]byte("k"))
	one.Add(at, at)
	p.apply(0, Own(&all, 1)...)
	p.want("SET k 1", "+OK\r\n")
	w := &Watch{}
	p.leader.Waiting.Watch(w, 0, []byte("k"), p.now)
	p.apply(0, Seal(&one)...)
	if !w.Dirty() {
		t.Error("the key may change elsewhere, and the watch holds")
	}
	_, first := p.leader.Transfer.Sealed()
	refused := func(want bool) {
		t.Helper()
		if reply := p.doWords("GET k"); strings.HasPrefix(reply, "-MOVED") != want {
			t.Errorf("GET: %q", reply)
		}
	}
	refused(true)
	p.apply(0, Own(&all, 2)...) // by a map that may not know where the slot is
	refused(true)
	p.apply(0, Gain(&one, 2)...)
	refused(true)
	p.apply(0, Lift(first, &all, 3)...)
	refused(false)
	p.apply(0, Seal(&one)...)
	p.apply(0, Lift(first, &all, 4)...) // of a leader who was replaced meanwhile
	refused(true)
	_, second := p.leader.Transfer.Sealed()
	p.apply(0, Lift(second, &all, 2)...) // an old map
	refused(true)
	p.apply(0, Lift(second, &all, 4)...)
	refused(false)
}

// TestIncomingRefuses: what isn't whole is an error.
func TestIncomingRefuses(t *testing.T) {
	p := newPair(t, clusterOptions)
	var all SlotSet
	all.Add(0, hashslot.Count-1)
	p.apply(0, Own(&all, 1)...)
	p.want("SET key value PX 100000", "+OK\r\n")
	b, _, _, err := p.leader.Transfer.BeginOutgoing(&all).Next(nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	for n := 1; n < len(b); n++ {
		if _, err := Incoming(b[:n]); !errors.Is(err, ErrOutgoing) {
			t.Fatalf("%d of %d bytes: %v", n, len(b), err)
		}
	}
	for _, b := range []string{"\x07", string(appendField(appendKind(nil, deletedKey, MostDatabases), []byte("key")))} {
		if _, err := Incoming([]byte(b)); !errors.Is(err, ErrOutgoing) {
			t.Errorf("%q: %v", b, err)
		}
	}
	m := New(clusterOptions)
	nobody := &resp.Writer{Discard: true}
	m.Transfer.runInto(Into("?", 1, nil).Tx, nobody, NewRand(1))
}

// TestMovedConsumerGroups: what happens to a stream's consumer groups while its slot is copied is copied again, although a WATCH
// doesn't notice it.
func TestMovedConsumerGroups(t *testing.T) {
	p := newPair(t, clusterOptions)
	var all SlotSet
	all.Add(0, hashslot.Count-1)
	p.apply(0, Own(&all, 1)...)
	p.doWords("XADD s 1-1 f v")
	p.doWords("XADD s 1-2 f v")
	out := p.leader.Transfer.BeginOutgoing(&all)
	for _, line := range []string{
		"XGROUP CREATE s g 0", "XREADGROUP GROUP g a COUNT 1 STREAMS s >", "XCLAIM s g b 0 1-1", "XAUTOCLAIM s g c 0 0", "XACK s g 1-1",
		"XGROUP CREATECONSUMER s g d", "XGROUP SETID s g 1-2", "XSETID s 2-0", "XGROUP DELCONSUMER s g d", "XGROUP DESTROY s g",
	} {
		if reply := p.doWords(line); strings.HasPrefix(reply, "-") {
			t.Fatalf("%s: %s", line, reply)
		}
		if out.Dirty() != 1 {
			t.Errorf("%s isn't copied", line)
		}
		if _, _, _, err := out.Again(nil, 1); err != nil {
			t.Fatal(err)
		}
	}
}
