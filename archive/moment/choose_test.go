package moment

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/archive"
)

// A follower notes entry 82 while it catches up, and then succeeds the leader. If the timestamps
// contradict the old leader's restore point too, its clock was slow and they must be ignored.
func TestRestorePointOfLaggingFollower(t *testing.T) {
	records, list := logUpTo(t, 100, 100)
	entries := withoutPointsBelow(records, 101)
	for slow, want := range map[int64][]int{0: list[:93], 1000: list[:81]} {
		files, end := memory{}, crashed+slow
		putLog(t, files, 1, 1, append(entries[:80:80], archive.Record{At: end - 20, Index: 80}))
		putLog(t, files, 1, 2, slices.Concat(entries[80:82], []archive.Record{{At: end, Index: 82}},
			entries[82:], []archive.Record{{Index: 101, Term: 2}, {At: end + 1000, Index: 101}}))
		if got, err := restoredList(t, files, Wish{At: end - 5}); err != nil || !slices.Equal(got, want) {
			t.Errorf("%d ms slow: got %v, %v, want %v", slow, got, err, want)
		}
	}
}

// lagging returns an archive whose leader uploaded 80 of its 100 entries. Its successor noted the
// given restore points as a follower.
func lagging(t *testing.T, points ...archive.Record) (memory, []int) {
	records, list := logUpTo(t, 100, 100)
	files, entries := memory{}, withoutPointsBelow(records, 101)
	putLog(t, files, 1, 1, append(entries[:80:80], archive.Record{At: crashed - 17, Index: 80}))
	rest := slices.Concat(entries[80:], points, []archive.Record{{Index: 101, Term: 2}, {At: crashed + 9000, Index: 101}})
	slices.SortStableFunc(rest, func(a, b archive.Record) int { return int(a.Index) - int(b.Index) })
	putLog(t, files, 1, 2, rest)
	return files, list
}

func TestKindsOfLag(t *testing.T) {
	for name, points := range map[string][]archive.Record{
		"on both sides of the target": {{At: crashed - 8, Index: 83}, {At: crashed, Index: 85}},
		"beyond the scan window":      {{At: crashed + 3000, Index: 85}},
		"before an entry in flight":   {{At: crashed, Index: 81}},
	} {
		files, list := lagging(t, points...)
		if got, err := restoredList(t, files, Wish{At: crashed - 5}); err != nil || !slices.Equal(got, list[:93]) {
			t.Errorf("%s: got %d writes, %v, want 93", name, len(got), err)
		}
	}
}

// The other shards must stop at the time of the entry, not when a follower received it.
func TestBeforeEntryOfLaggingFollower(t *testing.T) {
	files, _ := lagging(t, archive.Record{At: crashed + 500, Index: 82})
	other, _ := logUpTo(t, 100, 100)
	putLog(t, files, 2, 1, append(withoutPointsBelow(other, 100), archive.Record{At: crashed + 9000, Index: 100}))
	if m, err := open(t, files).Find(t.Context(), Wish{Group: 1, Before: 90}); err != nil || m.Cut[1] != 89 || m.Cut[2] != 90 {
		t.Errorf("got %+v, %v, want the entries 89 and 90", m, err)
	}
}

// A no-op has no timestamp, and no restore point precedes it in its leader's files.
func TestBeforeNoOp(t *testing.T) {
	records, list := logUpTo(t, 100, 100)
	files := memory{}
	putLog(t, files, 1, 1, records)
	putLog(t, files, 1, 2, []archive.Record{{Index: 101, Term: 2}, {At: crashed + 1000, Index: 101}})
	if got, err := restoredList(t, files, Wish{Group: 1, Before: 101}); err != nil || !slices.Equal(got, list) {
		t.Errorf("got %d writes, %v, want %d", len(got), err, len(list))
	}
}
