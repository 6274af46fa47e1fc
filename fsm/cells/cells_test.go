package cells

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/test/seeds"
)

// Conflicts are tested where commands make them: fsm/region_merges_test.go.

var life = stamp.LifeOf(0, 1)

// TestPlaces: a new one lies between its neighbours, and inserting again and again at one spot keeps it short.
func TestPlaces(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	for name, where := range map[string]func(n int) int{"anywhere": r.IntN, "behind the first": func(int) int { return 1 }, "before the last": func(n int) int { return n - 2 }} {
		at := stamp.First(life)
		first, _ := Place(nil, nil, at, 0)
		last, _ := Place(first, nil, at, 1)
		all := [][]byte{nil, first, last, nil}
		for range 3000 {
			i := where(len(all) - 1)
			at = stamp.Next(0, at, life)
			place, ok := Place(all[i], all[i+1], at, 0)
			if !ok || !isPosition(place) || bytes.Compare(all[i], place) >= 0 || all[i+1] != nil && bytes.Compare(place, all[i+1]) >= 0 {
				t.Fatalf("%s: %x, %t between %x and %x", name, place, ok, all[i], all[i+1])
			}
			all = slices.Insert(all, i+1, place)
		}
	}
}

// TestCount: a cell shows what a command has replied, and another region's count is added exactly.
func TestCount(t *testing.T) {
	for _, c := range []struct {
		kind                     keyspace.Kind
		before, after, more, sum string
	}{
		{keyspace.KindString, "0.1", "0.3", "0.4", "0.7"},
		{keyspace.KindString, "5.0e3", "5001", "-5001", "0"},
		{keyspace.KindString, "-9223372036854775808", "9223372036854775807", "1", "9223372036854775808"},
		{keyspace.KindHash, "0x10", "17", "1", "18"},
		{keyspace.KindZSet, "1e+308", "1.5e+308", "1" + string(bytes.Repeat([]byte("0"), 308)), "+Inf"},
		{keyspace.KindZSet, "1", "+Inf", "1", "+Inf"},
	} {
		cell := Cell{Kind: c.kind}
		cell.Put(stamp.First(life), []byte(c.before))
		cell.Count(stamp.Next(1, 0, life), []byte(c.after))
		own, _ := cell.Value()
		cell.Shares = append(cell.Shares, Share{At: stamp.First(stamp.LifeOf(1, 1)), Sum: c.more})
		if sum, _ := cell.Value(); string(own) != c.after || string(sum) != c.sum {
			t.Errorf("%+v: it shows %s, and then %s", c, own, sum)
		}
	}
}
