package keyspace_test

import (
	"fmt"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// A keyspace has no clock. The caller supplies the time and deletes the keys that have expired.
func ExampleKeyspace() {
	ks := keyspace.New(16, keyspace.DefaultLimits())
	defer ks.Drop()
	key := []byte("session")
	slot := hashslot.Of(key)
	ks.Set(0, slot, key, keyspace.NewString([]byte("Ada")), false)
	ks.SetExpire(0, slot, key, 5000)
	ks.Settle()
	fmt.Printf("%s\n", ks.DB(0).Find(slot, key).Str(nil))

	for _, now := range []int64{4000, 6000} {
		if db, slot, key, ok := ks.NextExpired(now); ok {
			ks.Delete(db, slot, key)
			ks.Settle()
		}
		fmt.Printf("keys at %d ms: %d\n", now, ks.Len())
	}
	// Output:
	// Ada
	// keys at 4000 ms: 1
	// keys at 6000 ms: 0
}

// A hash leaves its compact encoding when it exceeds the limits.
func ExampleHash() {
	limits := keyspace.DefaultLimits()
	limits.HashMaxListpackEntries = 2
	var h keyspace.Hash
	for _, field := range []string{"a", "b", "c"} {
		h.Set([]byte(field), []byte("value"), &limits)
		fmt.Println(h.Len(), h.Encoding())
	}
	// Output:
	// 1 listpack
	// 2 listpack
	// 3 hashtable
}

// A range query first converts the scores to ranks, and then visits those ranks.
func ExampleZSet_ScoreSpan() {
	limits := keyspace.DefaultLimits()
	var z keyspace.ZSet
	z.Add([]byte("carol"), 30, &limits)
	z.Add([]byte("alice"), 10, &limits)
	z.Add([]byte("bob"), 20, &limits)

	start, end := z.ScoreSpan(keyspace.ScoreRange{Min: 10, MinExcl: true, Max: 30})
	z.Range(start, end, false, func(member []byte, score float64) bool {
		fmt.Printf("%s %g\n", member, score)
		return true
	})
	// Output:
	// bob 20
	// carol 30
}
