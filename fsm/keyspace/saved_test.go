package keyspace

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

// TestSavepoint: after any changes of values of all types, large and small, all is what it was, the order of elements included.
func TestSavepoint(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	lim := DefaultLimits()
	key, other := []byte("k"), []byte("other")
	for _, kind := range []Kind{KindList, KindSet, KindZSet, KindHash, KindStream} {
		for _, many := range []bool{true, false} {
			t.Run(fmt.Sprintf("%v, many elements: %t", kind, many), func(t *testing.T) {
				ks := New(1, lim)
				ks.Add(0, 5, key, largeValue(t, kind, many, r))
				ks.SetExpire(0, 5, key, 77)
				ks.Settle()
				state := func() []string {
					e := ks.DB(0).Find(5, key)
					return append(content(&e.Value), fmt.Sprint(e.ExpireAt(), ks.DB(0).Len(), ks.DB(0).Used()))
				}
				was := state()
				for round := range 6 {
					var p Savepoint
					p.Save(ks, 0, 5, key)
					p.Save(ks, 0, 6, other)
					for range 500 {
						e := ks.DB(0).Find(5, key)
						ks.Modify(0, 5, e)
						disturb(&e.Value, r, &lim)
						ks.Settle()
					}
					p.Save(ks, 0, 5, key) // it was saved before
					if round%2 == 1 {     // as RENAME does
						v := Value{}
						e := ks.DB(0).Find(5, key)
						ks.Modify(0, 5, e)
						v.become(e.Value)
						ks.Delete(0, 5, key)
						ks.Add(0, 6, other, v)
						disturb(&ks.DB(0).Find(6, other).Value, r, &lim)
						ks.Settle()
					}
					p.Undo(ks)
					ks.Settle()
					if is := state(); !slices.Equal(is, was) {
						at := 0
						for at < min(len(is), len(was)) && is[at] == was[at] {
							at++
						}
						t.Fatalf("round %d: part %d of %d differs: %.200q was %.200q", round, at, len(was), is[min(at, len(is)-1)], was[min(at, len(was)-1)])
					}
				}
				var p Savepoint
				p.Save(ks, 0, 5, key)
				p.Forget()
				for length(&ks.DB(0).Find(5, key).Value) > 10 { // so that dictionaries become small ones
					empty(&ks.DB(0).Find(5, key).Value, r)
				}
			})
		}
	}
}
