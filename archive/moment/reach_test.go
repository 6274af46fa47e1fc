package moment

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/archive"
)

// A leader archives restore points from before its first shard set, when shard 2 still owned slots.
func TestShardSetOfFormerFollower(t *testing.T) {
	records, _ := logUpTo(t, 100, 100)
	files := memory{}
	for i, sets := range [][]archive.ShardSet{
		{{Since: crashed - 100, IDs: []uint32{1, 2}}, {Since: crashed - 50, IDs: []uint32{1}}},
		{{Since: crashed, IDs: []uint32{1}}},
	} {
		h := archive.Header{Name: putLog(t, files, 1, uint64(i+1), records), Shards: sets}
		files[h.Name] = append(h.Frame(), files[h.Name]...)
	}
	for ago, want := range map[int64]error{70: errNoFiles, 30: nil} {
		if _, err := open(t, files).Find(t.Context(), Wish{At: crashed - ago}); !errors.Is(err, want) {
			t.Errorf("%d ms before the end: got %v, want %v", ago, err, want)
		}
	}
}
