package timeseries

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

func labeled(a, b int) Config {
	return Config{Labels: []keyspace.Label{{Name: "a", Value: fmt.Sprint(a)}, {Name: "b", Value: fmt.Sprint(b)}}}
}

func selectAll(t testing.TB, ks *keyspace.Keyspace, filters string) []Match {
	q, err := ParseQuery(MGet, bytes.Fields([]byte("FILTER "+filters)))
	noError(t, err)
	all, err := q.Select(Shard{ks.DB(0), func(uint16) bool { return true }, func(*keyspace.Entry) bool { return false }})
	noError(t, err)
	return all
}

func changeKey(r *rand.Rand, ks *keyspace.Keyspace, key []byte) {
	slot, config := hashslot.Of(key), labeled(r.IntN(3), r.IntN(3))
	var saved keyspace.Savepoint
	saved.Save(ks, 0, slot, key)
	switch e, kind := ks.DB(0).Find(slot, key), r.IntN(5); {
	case kind == 0:
		ks.Delete(0, slot, key)
	case kind == 1 && e != nil:
		ks.Overwrite(0, slot, e, key)
	case kind == 2 && Of(e) != nil:
		ks.Modify(0, slot, e)
		Of(e).Configure(config)
	default:
		ks.Set(0, slot, key, keyspace.NewObjectValue(New(config)), false)
	}
	if ks.Settle(); r.IntN(4) == 0 {
		saved.Undo(ks)
		ks.Settle()
	}
}

func TestIndexAgainstScan(t *testing.T) {
	r, ks := rand.New(rand.NewPCG(seeds.New(t), 0)), keyspace.New(2, keyspace.Limits{})
	for range 2000 {
		changeKey(r, ks, fmt.Append(nil, r.IntN(12)))
		ks.Swap(0, r.IntN(2))
		var got, want []string
		_, indexed := ks.DB(0).WithLabel(keyspace.Label{Name: "a", Value: "2"})
		for i := range ks.DB(0).Len() {
			switch e := ks.DB(0).ByRank(i); {
			case Of(e) == nil:
			case Of(e).Labels()[0].Value == "2":
				indexed--
			case Of(e).Labels()[1].Value != "0":
				want = append(want, e.Key())
			}
		}
		for _, m := range selectAll(t, ks, "a=(0,1,0) b!=0 b!= c=") {
			got = append(got, m.key)
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) || indexed != 0 {
			t.Fatalf("got %q, want %q; %d stale index entries", got, want, indexed)
		}
	}
}

// TestGatherWhileBucketsClose closes a bucket before each round. The result must have no gap, and must
// include the bucket that was open at the start.
func TestGatherWhileBucketsClose(t *testing.T) {
	ks, from, to := keyspace.New(1, keyspace.Limits{}), []byte("from"), []byte("to")
	config := labeled(0, 0)
	config.Links = Links{Self: to, Source: from}
	source := New(Config{Links: Links{Self: from, Rules: []Rule{{Buckets{Duration: 1}, aggSum, to, nil}}}})
	destination := New(config)
	ks.Add(0, hashslot.Of(from), from, keyspace.NewObjectValue(source))
	ks.Add(0, hashslot.Of(to), to, keyspace.NewObjectValue(destination))
	ks.Settle()
	source.Put(Sample{0, 1})
	all, err := Gather(MRange, bytes.Fields([]byte("- + LATEST FILTER a=0")), func(kind Kind, args [][]byte) (parts [][]byte, _ error) {
		last, _ := source.Last()
		destination.Put(last)
		source.Put(Sample{last.Time + 1, 1})
		for _, key := range [][]byte{from, to} {
			q, err := ParseQuery(kind, args)
			noError(t, err)
			serves := func(slot uint16) bool { return slot == hashslot.Of(key) }
			matches, err := q.Select(Shard{ks.DB(0), serves, func(*keyspace.Entry) bool { return false }})
			noError(t, err)
			part, err := q.Part(matches, func() error { return nil })
			noError(t, err)
			parts = append(parts, part)
		}
		return parts, nil
	})
	if noError(t, err); len(all) != 1 || !slices.Equal(all[0].rows.times, []int64{0, 1, 2}) {
		t.Errorf("got %v", all)
	}
}

// BenchmarkSelect measures how long a query for 10,000 series holds the shard's lock.
func BenchmarkSelect(b *testing.B) {
	ks := keyspace.New(1, keyspace.Limits{})
	for i := range 10_000 {
		key := fmt.Append(nil, i)
		ks.Add(0, hashslot.Of(key), key, keyspace.NewObjectValue(New(labeled(0, i))))
		ks.Settle()
	}
	for b.Loop() {
		selectAll(b, ks, "a=0")
	}
}
