package fsm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// fillLarge gives the group that has the slots a value of each type that is large enough to move in parts, and returns their keys.
func (x *mover) fillLarge(r *rand.Rand) (keys []string) {
	x.t.Helper()
	x.from.apply(0, Limit("proto-max-bulk-len", 16<<20))
	x.to.apply(0, Limit("proto-max-bulk-len", 16<<20))
	do := func(words ...string) {
		x.t.Helper()
		args := make([][]byte, len(words))
		for i, w := range words {
			args[i] = []byte(w)
		}
		if reply := x.from.do(0, args); strings.HasPrefix(string(reply), "-") {
			x.t.Fatalf("%.80q: %s", words, reply)
		}
	}
	text := func(n int) string { return strings.Repeat(fmt.Sprintf("%016x", r.Uint64()), n/16) }
	for i := range 7 {
		do("SETRANGE", "large:string", fmt.Sprint(i*300_000), text(300_000))
	}
	for i := range 600 {
		element := text(16*(1+r.IntN(250))) + fmt.Sprint(i)
		do("RPUSH", "large:list", element)
		do("SADD", "large:set", element, fmt.Sprint(i))
		do("ZADD", "large:zset", fmt.Sprint(r.NormFloat64()), element)
		do("HSET", "large:hash", element, fmt.Sprint(i))
		do("HSET", "large:timed", fmt.Sprint("f", i), element, fmt.Sprint("g", i), "")
		do("XADD", "large:stream", fmt.Sprint(1+i, "-1"), "field", element)
	}
	do("RPUSH", "large:list", text(700_000)) // in a node of its own
	do("HPEXPIREAT", "large:timed", fmt.Sprint(x.from.now+1000), "FIELDS", "3", "f1", "f2", "f599")
	do("PEXPIREAT", "large:zset", fmt.Sprint(x.from.now+1_000_000))
	do("XGROUP", "CREATE", "large:stream", "g", "0")
	do("XREADGROUP", "GROUP", "g", "c", "COUNT", "20", "STREAMS", "large:stream", ">")
	do("XDEL", "large:stream", "600-1")
	for _, kind := range []string{"string", "list", "set", "zset", "hash", "timed", "stream"} {
		key := "large:" + kind
		keys = append(keys, key)
		slot := hashslot.Of([]byte(key))
		if x.slots.Add(slot, slot); !x.from.leader.ks.DB(0).Find(slot, []byte(key)).Large() {
			x.t.Fatalf("%s isn't large", key)
		}
	}
	return keys
}

// TestLargeValuesMoveInParts: values of all types move in parts that are far smaller than they are, while replicas begin anew from snapshots. One that
// changes on its way is copied anew. Nothing of the parts is left behind.
func TestLargeValuesMoveInParts(t *testing.T) {
	x := newMover(t, 7)
	keys := x.fillLarge(x.r)
	parts, changed, passed := 0, false, false
	x.begin()
	for next, rounds := x.out.Next, 0; rounds < 4; {
		b, _, more, err := next(nil, 64<<10)
		if err != nil {
			t.Fatal(err)
		}
		if len(b) > partBytes+1<<20 { // the largest element has 700,000 bytes
			t.Fatalf("a piece of %d bytes", len(b))
		}
		ops, err := Incoming(b)
		if err != nil {
			t.Fatal(err)
		}
		x.pieces++
		x.must(Into(x.ticket, x.pieces, ops))
		if aside := x.to.leader.ks.DB(keyspace.Aside); aside.Len() > 0 {
			parts++
			if parts%4 == 1 {
				x.to.compare()
				x.rejoin(x.to)
			}
			if key := x.out.parts; key != nil && key.key.key == "large:list" && !changed {
				changed = true
				x.from.want("RPOP large:list 1", string(x.from.doWords("LRANGE large:list -1 -1")))
			}
			if x.out.parts != nil && x.out.parts.key.key == "large:timed" && !passed {
				passed = true
				x.from.now += 2000 // three fields have expired before the last part comes
				x.to.now = x.from.now
				x.to.apply(10)
			}
		}
		if !more {
			next = x.out.Again
			rounds++
		}
	}
	if parts < 20 || !changed || !passed {
		t.Errorf("%d parts, changed %t, passed %t: that proves nothing", parts, changed, passed)
	}
	x.from.apply(0, Seal(&x.slots)...)
	for more := true; more; {
		var err error
		if more, err = x.piece(x.out.Again); err != nil {
			t.Fatal(err)
		}
	}
	x.from.apply(10) // deletes what has expired, as x.to does
	x.to.apply(10)
	had, got := x.contents(x.from.leader, x.to.now), x.contents(x.to.leader, x.to.now)
	for _, key := range keys {
		if had["0"+key] == "" {
			t.Errorf("%s is missing", key)
		}
	}
	for name, value := range had {
		if got[name] != value {
			t.Errorf("%q: had %.80s, got %.80s", name, value, got[name])
		}
	}
	if len(got) != len(had) {
		t.Errorf("%d values, want %d", len(got), len(had))
	}
	x.to.apply(0, Gain(&x.slots, 2)...)
	x.to.compare()
	x.rejoin(x.to)
	x.to.compare()
}

// TestBrokenOffParts: a move that is broken off in the middle of a value leaves nothing behind, and neither does a value that is deleted meanwhile.
func TestBrokenOffParts(t *testing.T) {
	x := newMover(t, 8)
	x.fillLarge(x.r)
	untilHalf := func() {
		x.begin()
		for x.out.parts == nil {
			if _, err := x.piece(x.out.Next); err != nil {
				t.Fatal(err)
			}
		}
	}
	aside := func() int { return x.to.leader.ks.DB(keyspace.Aside).Len() }
	untilHalf()
	if aside() != 1 {
		t.Fatalf("%d values grow", aside())
	}
	x.from.doWords("DEL " + x.out.parts.key.key)
	for more, err := true, error(nil); more; {
		if more, err = x.piece(x.out.Next); err != nil {
			t.Fatal(err)
		}
	}
	for more, err := true, error(nil); more; {
		if more, err = x.piece(x.out.Again); err != nil {
			t.Fatal(err)
		}
	}
	if aside() != 0 {
		t.Errorf("%d values are left of a deleted key", aside())
	}
	untilHalf()
	x.out.End()
	x.must(Drop(x.ticket))
	for x.to.leader.Transfer.Strangers() != nil {
		x.to.apply(0, Purge(x.to.leader.Transfer.Strangers(), 1000)...)
	}
	if n := x.to.leader.Transfer.KeysIn(&x.slots); n != 0 || aside() != 0 {
		t.Errorf("%d keys are left", n)
	}
	x.to.compare()
}

// TestHotValueMovesLast: a large value that changes each time that it is on its way doesn't keep the others from moving. It comes when its slot is sealed,
// or stays with its slot.
func TestHotValueMovesLast(t *testing.T) {
	for _, stays := range []bool{false, true} {
		x := newMover(t, 9)
		x.fillLarge(x.r)
		const hot = "large:hash"
		x.begin()
		for next, more := x.out.Next, true; more || x.out.Dirty() > 0; {
			var err error
			if more, err = x.piece(next); err != nil {
				t.Fatal(err)
			}
			if x.out.parts != nil && x.out.parts.key.key == hot {
				x.from.doWords("HINCRBY " + hot + " n 1")
			}
			if !more {
				next = x.out.Again
			}
		}
		slots, bytes := x.out.Hot()
		its := hashslot.Of([]byte(hot))
		if !slots.Has(its) || bytes < partsFrom {
			t.Fatalf("%d bytes change all the time", bytes)
		}
		if stays {
			x.out.Leave(&slots)
			x.slots.Remove(its)
		}
		x.from.apply(0, Seal(&x.slots)...)
		x.out.Seal()
		for more := true; more; {
			var err error
			if more, err = x.piece(x.out.Again); err != nil {
				t.Fatal(err)
			}
		}
		x.to.apply(0, Gain(&x.slots, 2)...)
		had, got := x.contents(x.from.leader, x.to.now), x.contents(x.to.leader, x.to.now)
		if len(got) != len(had) || (got["0"+hot] == "") != stays {
			t.Errorf("stays %t: %d values, want %d", stays, len(got), len(had))
		}
		for name, value := range had {
			if got[name] != value {
				t.Errorf("%q: had %.80s, got %.80s", name, value, got[name])
			}
		}
	}
}
