package keyspace

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
)

// TestExpireBySlot changes the order of a filled index, as a higher feature level does.
func TestExpireBySlot(t *testing.T) {
	type timed struct {
		at  int64
		key []byte
	}
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 2, 9, 10, 75, 5000} {
		ks, keys := New(1, DefaultLimits()), make([]timed, n)
		for i := range keys {
			k := timed{1 + r.Int64N(3), fmt.Append(nil, "key", i)}
			ks.AddString(0, hashslot.Of(k.key), k.key, nil)
			ks.SetExpire(0, hashslot.Of(k.key), k.key, k.at)
			keys[i] = k
		}
		ks.ExpireBySlot()
		slices.SortFunc(keys, func(a, b timed) int {
			return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(hashslot.Of(a.key), hashslot.Of(b.key)), bytes.Compare(a.key, b.key))
		})
		for len(keys) > 0 {
			if _, _, next, _ := ks.NextExpired(9); !bytes.Equal(next, keys[0].key) {
				t.Fatalf("of %d keys, %s expires before %s", n, next, keys[0].key)
			}
			i := r.IntN(2) * r.IntN(len(keys))
			ks.Delete(0, hashslot.Of(keys[i].key), keys[i].key)
			keys = slices.Delete(keys, i, i+1)
		}
	}
}

func BenchmarkMassExpiry(b *testing.B) {
	ks := New(1, DefaultLimits())
	ks.ExpireBySlot()
	for i := range b.N {
		key := fmt.Append(nil, "key", i)
		ks.AddString(0, hashslot.Of(key), key, nil)
		ks.SetExpire(0, hashslot.Of(key), key, 1)
	}
	b.ResetTimer()
	for range b.N {
		db, slot, key, _ := ks.NextExpired(1)
		ks.Delete(db, slot, key)
	}
}
