package moment

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/archive"
)

// Shard 2 has no files. That is damage only if it still owns slots, or if a label remains.
func TestExpiredShard(t *testing.T) {
	set := func(ago int64, ids ...uint32) archive.ShardSet {
		return archive.ShardSet{Since: crashed - ago, IDs: ids}
	}
	records, _ := logUpTo(t, 100, 100)
	for name, c := range map[string]struct {
		sets, restarted []archive.ShardSet
		label, damaged  bool
	}{
		"expired":      {sets: []archive.ShardSet{set(100, 1, 2), set(50, 1)}},
		"outdated set": {sets: []archive.ShardSet{set(100, 1, 2), set(50, 1)}, restarted: []archive.ShardSet{set(80, 1), set(70, 1, 2), set(50, 1)}},
		"lost":         {sets: []archive.ShardSet{set(100, 1, 2), set(50, 1)}, label: true, damaged: true},
		"owns slots":   {sets: []archive.ShardSet{set(100, 1), set(50, 1, 2)}, damaged: true},
	} {
		checkpoint := archive.Checkpoint{Name: archive.CheckpointName("a"), Shards: []archive.Position{{Shard: 1}}}
		files := memory{checkpoint.Name: checkpoint.Encode()}
		label := func(h archive.Header) {
			files[archive.LabelPrefix+h.Name] = archive.Label{Header: h, Versions: []archive.Version{{}}, Stored: true}.Encode()
		}
		for i, sets := range [][]archive.ShardSet{c.sets, c.restarted} {
			h := archive.Header{Name: putLog(t, files, 1, uint64(i+1), records[100*i:100*(i+1)]), Shards: sets}
			files[h.Name] = append(h.Frame(), files[h.Name]...)
			label(h)
		}
		if c.label {
			label(archive.Header{Name: archive.File{Kind: archive.Log, Group: 2, Index: 1, Node: "a", Term: 1}.Name()})
		}
		r, err := open(t, files).Check(t.Context())
		if err != nil || (len(r.Problems) > 0) != c.damaged || !c.damaged && !slices.Equal(r.Spans, []Span{{crashed - 50, crashed}}) {
			t.Errorf("%s: got %+v, %v", name, r, err)
		}
	}
}
