package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

var (
	lifeEU, lifeUS = stamp.LifeOf(0, 1), stamp.LifeOf(1, 1)

	homeEU = Standing{Epoch: 1, Since: 1, View: 7, Life: lifeEU, Base: stamp.First(lifeEU), Writes: true}
	copyUS = Standing{Epoch: 1, Since: 1, View: 7, Life: lifeUS}
)

// twoRegions are a group of the home and one of a copy, each with two replicas.
type twoRegions struct {
	t          *testing.T
	home, copy *pair
	after      uint64 // up to which the copy has the home's pieces
	whole      int    // slots that have come whole
}

func regionPair(t *testing.T, s Standing) *pair {
	p := newPair(t, Options{})
	p.level = rules.Newest
	p.apply(0, Limit("proto-max-bulk-len", 16<<20), Stand(s))
	return p
}

// newTwoRegions returns two that are empty.
func newTwoRegions(t *testing.T) *twoRegions {
	x := &twoRegions{t: t, home: regionPair(t, homeEU)}
	has := copyUS
	has.Base = homeEU.Base // as if the empty slots had arrived
	x.copy, x.after = regionPair(t, has), x.home.index
	return x
}

func askPair(p *pair, q *pieces.Question) *pieces.Answer {
	p.t.Helper()
	slot := 0
	for slot < hashslot.Count-1 && !p.follower.serves(slot) {
		slot++
	}
	u := &Unit{Ops: []Op{Ask(uint16(slot), q.Append(nil))}, Reply: &resp.Writer{Proto: 2}}
	p.follower.Read(u, 0, 1) // which has what the leader has
	a, err := pieces.ParseAnswer(u.Reply.Buf[resp.HeadLen(u.Reply.Buf) : len(u.Reply.Buf)-2])
	if err != nil {
		p.t.Fatalf("%v: %.100q", err, u.Reply.Buf)
	}
	return a
}

func vectorOf(p *pair, key string) stamp.Vector {
	return RegionOf(p.leader).Vector(nil, hashslot.Of([]byte(key)))
}

// takeIn has a group take in what fill adds, and returns the slots that it hasn't.
func takeIn(p *pair, fill func(*Arrival) error) []uint16 {
	p.t.Helper()
	in := NewArrival(RegionOf(p.leader).State().Epoch, 0, 0)
	if err := fill(in); err != nil {
		p.t.Fatal(err)
	}
	reply := p.apply(0, in.Op())
	if reply[0] != '$' {
		p.t.Fatalf("%q", reply)
	}
	return Untaken(reply[resp.HeadLen(reply) : len(reply)-2])
}

func (x *twoRegions) takePieces(all ...pieces.Piece) (lacks []uint16) {
	return append(takeIn(x.copy, func(in *Arrival) error {
		for i := range all {
			if len(all[i].Body) == 0 {
				lacks = append(lacks, all[i].Slot)
			} else if err := in.Piece(&all[i]); err != nil {
				return err
			}
		}
		return nil
	}), lacks...)
}

func (x *twoRegions) pieces() []pieces.Piece {
	a := askPair(x.home, &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: x.after})
	if x.after = a.Index; a.More {
		return append(a.Pieces, x.pieces()...)
	}
	return a.Pieces
}

func (x *twoRegions) copyOf(slot uint16) *pieces.Copy {
	q := &pieces.Question{Kind: pieces.Whole}
	q.Slots.Add(slot)
	return &askPair(x.home, q).Copies[0]
}

func (x *twoRegions) merge(c *pieces.Copy, before stamp.Stamp) (taken bool) {
	x.whole++
	return len(takeIn(x.copy, func(in *Arrival) error {
		parts, err := in.Merge(c, before)
		for _, part := range parts {
			x.copy.apply(0, part)
		}
		return err
	})) == 0
}

func (x *twoRegions) mergeAll(slots []uint16) {
	x.t.Helper()
	for _, slot := range slots {
		if !x.merge(x.copyOf(slot), RegionOf(x.copy.leader).Vector(nil, slot).Newest()) {
			x.t.Fatalf("the copy of slot %d isn't taken", slot)
		}
	}
}

// compare begins anew, as a leader does.
func (x *twoRegions) compare() {
	q := &pieces.Question{Kind: pieces.Compare, Slots: pieces.AllSlots()}
	for slot := range q.Slots.All() {
		q.Newest = append(q.Newest, RegionOf(x.copy.leader).Vector(nil, slot).Newest())
	}
	a := askPair(x.home, q)
	x.after = a.Index
	for _, c := range a.Copies {
		x.mergeAll([]uint16{c.Slot})
	}
}

func (x *twoRegions) mustBeEqual(when string) {
	x.t.Helper()
	if x.home.leader.Digest() != x.copy.leader.Digest() {
		for db := range x.home.leader.ks.Databases() {
			x.home.leader.ks.DB(db).Scan(0, 1<<30, func(e *keyspace.Entry) {
				if key := []byte(e.Key()); x.home.leader.DigestValue(db, key) != x.copy.leader.DigestValue(db, key) {
					x.t.Errorf("key %q of database %d differs", key, db)
				}
			})
		}
		x.t.Fatalf("%s the regions differ", when)
	}
	totals := &pieces.Question{Kind: pieces.Totals}
	if home, has := askPair(x.home, totals).Writes.Writes(), askPair(x.copy, totals).Writes.Writes(); home != has {
		x.t.Fatalf("%s the home has had %d writes, and the copy %d", when, home, has)
	}
}

// TestRegionsAlike: whatever the home's clients do, pieces make the copy the same, and none fails there. So do copies of slots, after an absence.
func TestRegionsAlike(t *testing.T) {
	for range 4 {
		r := rand.New(rand.NewPCG(seeds.New(t), 9))
		x, g := newTwoRegions(t), newGenerator(r)
		x.home.apply(0, Limit("proto-max-bulk-len", 1<<16))
		for round := range 12 {
			swapped := false
			for range 60 {
				x.home.now += r.Int64N(50)
				g.now = x.home.now
				var ops []Op
				for range 1 + r.IntN(4) {
					ops = append(ops, g.op())
				}
				text, _ := AppendUnit(nil, &Unit{Ops: ops}, 0, g.now, 0)
				if swapped = bytes.Contains(bytes.ToUpper(text), []byte("SWAPDB")); !swapped { // TestRegionsSwap has that: all slots come whole
					x.home.apply(r.IntN(3), ops...)
				}
			}
			x.copy.now = x.home.now + 3600_000*r.Int64N(2) // nothing expires there
			if round%4 == 3 {                              // the replica that is asked has restarted
				m, err := Restore(bytes.NewReader(snapshot(t, x.home.leader)), Options{Databases: 16})
				if err != nil {
					t.Fatal(err)
				}
				m.TakeOver(x.home.follower)
				x.home.follower = m
				x.compare()
			} else if round%4 == 1 {
				before := x.whole
				if x.compare(); x.whole > before {
					t.Errorf("%d slots have come whole, whose pieces were kept", x.whole-before)
				}
			}
			if lacks := x.takePieces(x.pieces()...); len(lacks) > 0 {
				t.Fatalf("round %d: pieces of slots %v weren't taken", round, lacks)
			}
			x.mustBeEqual(fmt.Sprintf("after round %d", round))
		}
		for _, p := range []*pair{x.home, x.copy} {
			if !bytes.Equal(snapshot(t, p.leader), snapshot(t, p.follower)) {
				t.Error("two replicas of a region differ")
			}
		}
	}
}

// TestPiecesInOrder: a piece counts once, and not without the one before.
func TestPiecesInOrder(t *testing.T) {
	x := newTwoRegions(t)
	for _, line := range []string{"RPUSH l a", "RPUSH l b", "RPUSH l c"} {
		x.home.doWords(line)
	}
	all := x.pieces()
	if lacks := x.takePieces(all[0], all[2]); len(lacks) != 1 || x.copy.doWords("LLEN l") != ":1\r\n" {
		t.Fatalf("behind a gap the copy has %q, and lacks %v", x.copy.doWords("LRANGE l 0 -1"), lacks)
	}
	x.takePieces(all...)
	x.takePieces(all[1])
	x.mustBeEqual("after pieces that came twice")
}

// TestCopyOfSlot: it takes the place of what is there, in parts if it is large, unless the slot has changed since it was compared.
func TestCopyOfSlot(t *testing.T) {
	x, slot := newTwoRegions(t), hashslot.Of([]byte("t"))
	x.home.doWords("MSET {t}gone 1 {t}stays 2")
	x.takePieces(x.pieces()...)
	old, before := x.copyOf(slot), vectorOf(x.copy, "t").Newest()
	x.home.doWords("DEL {t}gone")
	x.home.apply(0, opOf("ONCE id "+string(OnceHead(2, 60_000, 1<<20, "u"))+" INCR {t}stays", 0))
	noise := make([]byte, 2*stageBytes+100)
	rand.NewChaCha8([32]byte{}).Read(noise)
	x.home.do(3, [][]byte{[]byte("SET"), []byte("{t}large"), noise})
	lacks := x.takePieces(x.pieces()[2])
	if x.mergeAll(lacks); len(lacks) != 1 {
		t.Fatalf("a value of %d bytes has come as a piece", len(noise))
	}
	x.mustBeEqual("after a copy")
	if n := x.copy.leader.ks.DB(keyspace.Aside).Len(); n != 2 {
		t.Errorf("%d things lie aside, and not the vector and the reply to ONCE", n)
	}
	if x.merge(old, before) {
		t.Error("a copy that was late is taken")
	}
	x.mustBeEqual("after a copy that was late")
}

// TestRegionsSwap: what no command can tell has slots come whole.
func TestRegionsSwap(t *testing.T) {
	x := newTwoRegions(t)
	x.home.doWords("SET k v")
	x.takePieces(x.pieces()...)
	x.home.doWords("SWAPDB 0 1")
	if all := x.pieces(); len(all) != hashslot.Count || len(all[0].Body) > 0 {
		t.Fatalf("there are %d pieces", len(all))
	}
	if x.mergeAll([]uint16{hashslot.Of([]byte("k"))}); x.home.leader.Digest() != x.copy.leader.Digest() {
		t.Error("the regions differ")
	}
}

// TestCopyStaysAsItIs: neither clients nor time change a copy, nor a region that isn't listened to any more.
func TestCopyStaysAsItIs(t *testing.T) {
	x := newTwoRegions(t)
	x.home.doWords("SET k v PX 100")
	x.takePieces(x.pieces()...)
	x.home.doWords("SET late v")
	in := NewArrival(copyUS.Epoch, 0, 0)
	if err := in.Piece(&x.pieces()[0]); err != nil {
		t.Fatal(err)
	}
	next := RegionOf(x.copy.leader).State().Standing
	next.Epoch++
	x.copy.now += 1000
	before := x.copy.leader.Digest()
	x.copy.apply(10, Stand(next), in.Op())
	for _, line := range []string{"SET other v", "FLUSHALL", "EVAL return(redis.call('set','other',1)) 0"} {
		if reply := x.copy.doWords(line); !strings.HasPrefix(reply, "-"+errOtherHome) {
			t.Errorf("%s: %q", line, reply)
		}
	}
	if reply := x.copy.doWords("GET k"); reply != "$-1\r\n" || x.copy.leader.Digest() != before {
		t.Errorf("the copy has changed, or shows %q of a key whose time is over", reply)
	}
}

// TestHeirsStamps: a new home whose clock is an hour behind writes above all that it has.
func TestHeirsStamps(t *testing.T) {
	x := newTwoRegions(t)
	x.home.now += 3600_000
	x.home.doWords("SET k v")
	x.takePieces(x.pieces()...)
	heir := RegionOf(x.copy.leader).State().Standing
	heir.Epoch, heir.Writes = 2, true
	x.copy.apply(0, Stand(heir), opOf("SET k w", 0))
	if v := vectorOf(x.copy, "k"); v.Newest().Life() != lifeUS || v.Writes() != 2 || !v.Covers(vectorOf(x.home, "k")) {
		t.Errorf("the vector is %v", v)
	}
	next := askPair(x.copy, &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: x.copy.index - 1}).Pieces
	if third := newTwoRegions(t); len(third.takePieces(next...)) != 1 {
		t.Error("a region takes the heir's piece without the former home's")
	}
}

// TestRegionMovesWithSlot: the group that gets a slot has its newest vector, and knows whether it may write.
func TestRegionMovesWithSlot(t *testing.T) {
	x := newMover(t, seeds.New(t))
	x.slots.Add(0, hashslot.Count-1)
	x.from.apply(0, Stand(homeEU))
	x.from.doWords("SET k 1")
	x.begin()
	for more := true; more; {
		more, _ = x.piece(x.out.Next)
	}
	x.from.doWords("SET k 2")
	former := homeEU
	former.Epoch, former.Writes = 2, false
	x.from.apply(0, append([]Op{Stand(former)}, Seal(&x.slots)...)...)
	for more := true; more; {
		more, _ = x.piece(x.out.Again)
	}
	x.must(Own(&x.slots, 2)...)
	if reply := x.to.doWords("SET k 3"); !strings.HasPrefix(reply, "-"+errOtherHome) {
		t.Fatalf("the other group replies %q", reply)
	}
	if was, is := vectorOf(x.from, "k"), vectorOf(x.to, "k"); is.String() != was.String() || is.Writes() != 2 {
		t.Errorf("the vector was %v, and is %v", was, is)
	}
}

// TestMoveDeletesNothing: the group that gets a key neither expires nor evicts it before it can tell other regions.
func TestMoveDeletesNothing(t *testing.T) {
	x := newMover(t, seeds.New(t))
	x.slots.Add(0, hashslot.Count-1)
	x.from.apply(0, Stand(homeEU))
	x.from.doWords("SET k 1 PX 1000")
	x.to.now += 3_600_000
	x.begin()
	for more := true; more; {
		more, _ = x.piece(x.out.Next)
	}
	x.to.apply(100, Op{Cmd: evictCommand, Args: [][]byte{wordDel, []byte("k")}, Slot: -1})
	if x.from.leader.Digest() != x.to.leader.Digest() {
		t.Errorf("the other group has %s", dump(x.to.leader.ks))
	}
	x.from.apply(0, Seal(&x.slots)...)
	x.must(Own(&x.slots, 2)...)
	if x.to.apply(100); vectorOf(x.to, "k").Writes() != 2 {
		t.Errorf("behind the move and its time the key has had %d writes", vectorOf(x.to, "k").Writes())
	}
}

// TestCompleteMovesWithSlot: a promotion would announce too much if a group spoke for slots that it has only just got. A new group knows as much as the
// old one, or the region would seem later than it is.
func TestCompleteMovesWithSlot(t *testing.T) {
	for _, c := range []struct {
		hasSlot   bool
		had, want int64
	}{{true, 2000, 1000}, {true, 500, 500}, {true, 0, 0}, {true, 9000, 0}, {false, 2000, 1000}, {false, 0, 1000}} {
		if at := completeAfterMove(t, c.hasSlot, c.had); at != c.want {
			t.Errorf("%+v: the group says that it has all up to %d", c, at)
		}
	}
}

// completeAfterMove returns up to when a group says that it has all, after it has got slots that are complete up to 1000. It is 5000.
func completeAfterMove(t *testing.T, hasSlot bool, had int64) int64 {
	x := newMover(t, seeds.New(t))
	x.slots.Add(0, 99)
	owned := x.slots
	if hasSlot {
		other := uint16(100)
		for x.slots.Has(other) {
			other++
		}
		var one SlotSet
		one.Add(other, other)
		owned.Add(other, other)
		x.to.apply(0, Own(&one, 1)...)
	}
	complete := func(p *pair, at int64) (since uint64) {
		_, since = RegionOf(p.leader).Serves()
		p.apply(0, Stand(copyUS), NewArrival(copyUS.Epoch, at, since).Op())
		return since
	}
	complete(x.from, 1000)
	before := complete(x.to, had)
	RegionOf(x.to.leader).DoubtComplete(5000)
	RegionOf(x.to.follower).DoubtComplete(5000)
	x.begin()
	for more := true; more; {
		more, _ = x.piece(x.out.Next)
	}
	x.must(Own(&owned, 2)...)
	x.to.apply(0, NewArrival(copyUS.Epoch, 3000, before).Op())
	return askPair(x.to, &pieces.Question{Kind: pieces.Totals}).Complete
}

// TestNewGroupGetsLibraries: a group may hear that its region is a copy before it gets its first slots, and with them the functions.
func TestNewGroupGetsLibraries(t *testing.T) {
	codes := []string{"#!lua name=lib\nredis.register_function('f', function() return 1 end)"}
	former := homeEU
	former.Writes = false
	for _, s := range []Standing{homeEU, former} {
		p := regionPair(t, s)
		p.apply(0, RegionOf(p.leader).TakeLibraries(codes)...)
		if has := p.leader.Transfer.Libraries(); len(has) != 1 || has[0] != codes[0] {
			t.Errorf("with %+v it has %q", s, has)
		}
	}
}

// TestForeignPieces: the log takes only plain writes that stay in their slot.
func TestForeignPieces(t *testing.T) {
	slot := hashslot.Of([]byte("k"))
	for line, db := range map[string]int{"SET other v": 0, "MSET k v other v": 0, "FLUSHALL": 0, "EVAL x 1 k": 0, "#follow k 1": 0, "GET k": 0, "SET k": 0, "BLPOP k 0": 0,
		"SORT k BY * STORE k": 0, "NEWER k": 0, "DEL k": MostDatabases, "SET k v": keyspace.Aside, "DEL " + string(vectorName(nil, slot)): keyspace.Aside} {
		p := pieces.Piece{Slot: slot, Stamp: stamp.First(lifeEU), Body: pieces.AppendCommand(nil, db, bytes.Split([]byte(line), []byte(" "))...)}
		if NewArrival(1, 0, 0).Piece(&p) == nil {
			t.Errorf("%q in database %d is taken", line, db)
		}
	}
}

// TestEffectsOfEntryAreBounded checks that effects which no delta can carry are not collected.
func TestEffectsOfEntryAreBounded(t *testing.T) {
	var e slotEffects
	for slot := range uint16(10) {
		e.add(slot, 0, [][]byte{make([]byte, largestDelta/2)})
	}
	if last := e.all[len(e.all)-1]; len(e.all) != 10 || last.from != last.to || len(e.text) > 2*largestDelta {
		t.Errorf("%d effects take %d bytes, and the last is %+v", len(e.all), len(e.text), last)
	}
}
