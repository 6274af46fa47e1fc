package keep

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A restarted node replays old slot maps before it serves. No header may contain them.
func TestReplayedShardSets(t *testing.T) {
	r, primaries := &replica{history: &history{}}, map[uint32]string{3: "", 4: ""}
	k := New(Options{
		Node:   func() string { return "a" },
		Server: func() (Server, bool) { return Server{}, false },
		Groups: func() []Group { return []Group{r} },
		Shards: func() Shards { return Shards{Primaries: primaries} },
		At:     func(at time.Time) (int64, bool) { return at.UnixMilli(), true },
		Log:    hclog.NewNullLogger(),
	})
	n := newArchiver(k.o, k.tuning, &Target{Place: at(t, t.TempDir())}, &k.progress)
	defer n.stopLeaders()
	defer n.cancel()
	n.poll()
	primaries = map[uint32]string{3: "a"}
	r.term.Store(1)
	n.poll()
	primaries = map[uint32]string{3: "b", 5: "b"}
	r.term.Store(0)
	n.poll()
	sets := n.header("", n.began).Shards
	if len(sets) != 2 || !slices.Equal(sets[0].IDs, []uint32{3}) || !slices.Equal(sets[1].IDs, []uint32{3, 5}) {
		t.Errorf("got %v, want shard 3, and then shards 3 and 5", sets)
	}
}
