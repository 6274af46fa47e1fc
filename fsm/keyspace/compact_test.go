package keyspace

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/quorate/quorate/internal/slab"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// TestCompact deletes nine keys in ten, and changes others between the steps of the compaction.
func TestCompact(t *testing.T) {
	const keys = 200_000
	ks, r := New(1, DefaultLimits()), rand.New(rand.NewPCG(seeds.New(t), 0))
	d, present := ks.DB(0), map[int]bool{}
	toggle := func(i int) {
		key := fmt.Appendf(nil, "key:%08d", i)
		if present[i] = !ks.Delete(0, hashslot.Of(key), key); present[i] {
			ks.AddString(0, hashslot.Of(key), key, fmt.Appendf(nil, "%100d", i))
		}
		if present[i] && i%2 == 1 {
			ks.SetExpire(0, hashslot.Of(key), key, int64(i))
		}
		ks.Settle()
	}
	for _, i := range append(r.Perm(keys), r.Perm(keys)[:keys/10*9]...) {
		toggle(i)
	}
	unhook := ks.BeforeWrite(func(*DB, uint16, Written) {})
	if ks.Compact() {
		t.Fatal("blocks move while a snapshot is open")
	}
	for unhook(); ks.Compact(); {
		toggle(r.IntN(keys))
	}
	slabs, expirySum := map[uintptr]bool{}, 0
	for i, want := range present {
		key := fmt.Appendf(nil, "key:%08d", i)
		e := d.Find(hashslot.Of(key), key)
		if (e != nil) != want || want && (string(e.Str(nil)) != fmt.Sprintf("%100d", i) || e.ExpireAt() != int64(i%2*i)) {
			t.Fatalf("%s has changed", key)
		}
		if want {
			expirySum += i % 2 * i
		}
		if want && slab.Contains(e.Value.p) {
			slabs[uintptr(e.Value.p)>>16], slabs[uintptr(unsafe.Pointer(e.Name.p))>>16] = true, true
		}
	}
	if _, used := pieces(t, d); int64(len(slabs))<<16 > used*5/4 || used != d.mem.Used() || ks.Fragmented() {
		t.Errorf("%d bytes are in %d slabs, and the arena counts %d", used, len(slabs), d.mem.Used())
	}
	if got := ks.ExpirySum(0); got != float64(expirySum) {
		t.Errorf("the sum of the expiries is %v, want %d", got, expirySum)
	}
	if got, want := ks.EstimateExpired(keys/2), ks.Expired(keys/2); got < want*4/5 || got > want*6/5 {
		t.Errorf("%d keys have expired, and the estimate is %d", want, got)
	}
	for last := int64(0); ks.Volatile() > 0; {
		at, _ := ks.NextExpiry()
		if _, slot, key, _ := ks.NextExpired(keys); at <= last || !ks.Delete(0, slot, key) {
			t.Fatalf("%s expires at %d, after %d", key, at, last)
		}
		last = at
	}
}

// TestPackedFields checks the numbers and capacities that share the bits of a Value.
func TestPackedFields(t *testing.T) {
	r, memory := rand.New(rand.NewPCG(seeds.New(t), 0)), make([]byte, 1<<24)
	for i := range 10000 {
		want := []int64{math.MinInt64, math.MaxInt64, int64(r.Uint64()) >> r.IntN(64)}[min(i, 2)]
		if got, ok := new(NewInt(want)).Int(); got != want || !ok {
			t.Fatalf("%d became %d", want, got)
		}
		room := 1 + r.IntN(len(memory))>>r.IntN(24)
		length := room - r.IntN(room)>>r.IntN(24)
		if b := new(ownString(memory[:length:room])).bytes(); len(b) != length || cap(b) > room || cap(b) < room-room/1024 {
			t.Fatalf("%d of %d bytes became %d of %d", length, room, len(b), cap(b))
		}
	}
}

// TestExpiriesLeaveFewHoles gives half of the keys an expiry, with one step of compaction for each hole.
func TestExpiriesLeaveFewHoles(t *testing.T) {
	const keys = 200_000
	for _, length := range []int{shortKey, shortKey + 1} {
		ks, holes := New(1, DefaultLimits()), 0
		for i := range keys {
			key := fmt.Appendf(nil, "%*d", length, i)
			ks.AddString(0, hashslot.Of(key), key, nil)
		}
		for i := 0; i < keys; i += 2 {
			key := fmt.Appendf(nil, "%*d", length, i)
			ks.SetExpire(0, hashslot.Of(key), key, 1)
			ks.Settle()
			for range ks.TakeHoles() {
				holes++
				ks.Compact()
			}
		}
		if ks.Fragmented() || length > shortKey && holes > 0 {
			t.Errorf("keys of %d bytes have left %d holes; fragmented: %v", length, holes, ks.Fragmented())
		}
	}
}
