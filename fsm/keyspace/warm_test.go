package keyspace

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
)

// TestGuessFollowsCollisions checks that prefetching also finds keys that are not in their first cell.
func TestGuessFollowsCollisions(t *testing.T) {
	for _, n := range []int{700, 2 * mostSmall} {
		var d Dense[Entry]
		for i := range uint64(n) {
			d.Add(Entry{Name: NewName(binary.BigEndian.AppendUint64(nil, i))})
		}
		missed := 0
		for i := range n {
			if d.guess(hashOf(keyBytes(d.At(i).Key()))) != d.At(i) {
				missed++
			}
		}
		if missed > n/100 { // The index has only a part of each hash.
			t.Errorf("%d of %d keys are not prefetched", missed, n)
		}
	}
}

// BenchmarkWarmLookups reads batches of random keys from more data than the CPU's caches hold.
func BenchmarkWarmLookups(b *testing.B) {
	const count = 5_000_000
	ks, value := New(1, Limits{}), make([]byte, 100)
	defer ks.Drop()
	var keys [WarmBatch][16]byte
	for i := range uint64(count) {
		binary.BigEndian.PutUint64(keys[0][:], i)
		ks.AddString(0, hashslot.Of(keys[0][:]), keys[0][:], value)
	}
	var w Warmer
	for b.Loop() {
		for i := range keys {
			binary.BigEndian.PutUint64(keys[i][:], rand.Uint64N(count))
			w.Add(ks.DB(0), hashslot.Of(keys[i][:]), keys[i][:])
		}
		w.Finish()
		for i := range keys {
			copy(value, ks.DB(0).Find(hashslot.Of(keys[i][:]), keys[i][:]).Str(nil))
		}
	}
}
