package moment

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/archive"
)

// TestUnevenLostTails loses some transactions, of which one shard has archived only some entries.
func TestUnevenLostTails(t *testing.T) {
	w := newWorld(t, 1)
	other := slices.IndexFunc(w.keys, func(k string) bool { return w.owner[k] != w.owner[w.keys[0]] })
	keys := []string{w.keys[0], w.keys[other]}
	var all []int
	for number := range 4 {
		tx := &written{number: number, keys: keys}
		if w.transact(func(int64) {}, tx); tx.acked != 0 {
			all = append(all, number)
		}
	}
	for _, key := range keys {
		for last := range w.owner[key].records {
			files := memory{}
			for _, g := range w.groups {
				old := slices.Clone(g.records)
				if g == w.owner[key] {
					old = old[:last+1]
				}
				putLog(t, files, g.id, 1, append(old, archive.Record{At: crashed, Index: uint64(len(old))}))
				putLog(t, files, g.id, 2, []archive.Record{{Index: 2, Term: 2}, {At: crashed + 100_000, Index: 2}})
			}
			for _, at := range []int64{crashed + 500, crashed + 60_000} {
				a := open(t, files)
				m, err := a.Find(t.Context(), Wish{At: at})
				if err != nil {
					t.Fatal(err)
				}
				got, err := lists(a, m)
				complete := last+1 == len(w.owner[key].records)
				if err != nil || !slices.Equal(got[keys[0]], got[keys[1]]) || complete && !slices.Equal(got[key], all) {
					t.Errorf("%s ends at %d, at %d: got %v, %v", key, last+1, at, got, err)
				}
			}
		}
	}
}
