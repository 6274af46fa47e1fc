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
