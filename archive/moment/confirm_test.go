package moment

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/archive"
)

// checkEnds fails the test unless both ends of all spans restore their data. It returns the spans.
func checkEnds(t *testing.T, m memory) []Span {
	t.Helper()
	r, err := open(t, m).Check(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range r.Spans {
		for _, at := range []int64{s.From, s.To} {
			a := open(t, m)
			found, err := a.Find(t.Context(), Wish{At: at})
			if err == nil {
				_, err = lists(a, found)
			}
			if err != nil {
				t.Errorf("%d of %v: %v", at, r.Spans, err)
			}
		}
	}
	return r.Spans
}

// TestEarlierPointOfLaterPrimary: a primary repeats a file with the restore points that it noted as
// a replica, which may precede those of the first file.
func TestEarlierPointOfLaterPrimary(t *testing.T) {
	w := newWorld(t, 1)
	w.simulate([]process{w.client, w.clock})
	m, g := w.archive(), w.groups[1]
	maps.DeleteFunc(m, func(name string, _ []byte) bool { f, ok := archive.ParseName(name); return ok && f.Group == g.id })
	index := g.machine.Index()
	m[archive.File{Kind: archive.Base, Group: g.id, Index: index, Node: "a", Term: 1}.Name()] = snapshotOf(t, g.machine)
	for term, at := range map[uint64]int64{1: w.now - 5, 2: w.now - 10} {
		name := archive.File{Kind: archive.Log, Group: g.id, Index: index + 1, Node: "a", Term: term}.Name()
		m[name] = w.file([]archive.Record{{At: at, Index: index}, {At: w.now + 60_000, Index: index}})
	}
	for _, other := range w.groups {
		if other != g {
			last := other.machine.Index()
			name := archive.File{Kind: archive.Log, Group: other.id, Index: last + 1, Node: "z", Term: 999}.Name()
			m[name] = w.file([]archive.Record{{At: w.now + 60_000, Index: last}})
		}
	}
	if spans := checkEnds(t, m); len(spans) != 1 || spans[0].From != w.now-10 {
		t.Errorf("%v, want a span from %d", spans, w.now-10)
	}
}

// TestEndsOfSpans: an archive that begins amid cross-shard transactions and slot migrations
// reports only times that can be restored.
func TestEndsOfSpans(t *testing.T) {
	for _, seed := range []uint64{0, 1, 57, 131, 149} { // the last three start amid a migration
		w := simulated(t, seed)
		m := w.archive()
		for _, g := range w.groups {
			bases := slices.Sorted(maps.Keys(g.bases))
			if len(bases) == 0 {
				continue
			}
			base := bases[len(bases)/2]
			maps.DeleteFunc(m, func(name string, _ []byte) bool {
				f, ok := archive.ParseName(name)
				return ok && f.Group == g.id && (strings.HasPrefix(name, "log-") || f.Index < base)
			})
			first := slices.IndexFunc(g.records, func(r archive.Record) bool { return r.At == 0 && r.Index == base })
			m[archive.File{Kind: archive.Log, Group: g.id, Index: base + 1, Node: "n1", Term: 1}.Name()] = w.file(g.records[first+1:])
		}
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			if len(checkEnds(t, m)) == 0 {
				t.Error("there is no span")
			}
		})
	}
}

// TestLateRestorePoint: the restore point with the latest time need not have the last entry, and
// the log has not lost its end then.
func TestLateRestorePoint(t *testing.T) {
	w := newWorld(t, 1)
	w.simulate([]process{w.client, w.clock})
	m, g := w.archive(), w.groups[1]
	last := g.machine.Index() + 1
	name := archive.File{Kind: archive.Log, Group: g.id, Index: last, Node: "z", Term: 999}.Name()
	m[name] = w.file([]archive.Record{{Index: last, Term: 999}, {At: w.now - 1, Index: last}})
	c := archive.Checkpoint{Name: archive.CheckpointName("z"), Shards: []archive.Position{{Shard: g.id, Index: last, Until: w.now, Term: 999, Log: name}}}
	m[c.Name] = c.Encode()
	if r, err := open(t, m).Check(t.Context()); err != nil || len(r.Problems) > 0 {
		t.Errorf("%v: %+v", err, r)
	}
}
