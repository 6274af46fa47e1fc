package wal

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/test/seeds"
)

func TestIndexAgainstMap(t *testing.T) {
	r, x, model := rand.New(rand.NewPCG(seeds.New(t), 0)), &index{}, map[uint64]entryLocation{}
	segments := []*segment{{first: 1}}
	near := func() uint64 { return max(x.first, 3) - 2 + r.Uint64N(x.count+5) }
	for step := range uint64(500) {
		p := entryLocation{&segment{first: step + 2}, 0, 1 + r.Int32N(100), 0}
		segments = append(segments, p.seg)
		switch at := near(); r.IntN(4) {
		case 0:
			x.trim(at)
			maps.DeleteFunc(model, func(i uint64, _ entryLocation) bool { return i <= at })
		case 1:
			if x.move(at, p); model[at].seg != nil {
				model[at] = p
			}
		default:
			gap := model[at-1].seg == nil
			maps.DeleteFunc(model, func(i uint64, _ entryLocation) bool { return i >= at || gap })
			for i := range 1 + r.Uint64N(3*chunkEntries) {
				x.put(at+i, p)
				model[at+i] = p
			}
		}
		got, from, to, bytes := map[uint64]entryLocation{}, near(), near(), int64(0)
		for _, s := range segments {
			live := int64(0)
			for i, p := range x.in(s) {
				got[i], _ = x.get(i)
				if live += int64(p.size); from <= i && i <= to {
					bytes += int64(p.size)
				}
			}
			if live != s.live {
				t.Fatalf("step %d: a segment counts %d bytes, and has %d", step, s.live, live)
			}
		}
		if !maps.Equal(got, model) || x.count != uint64(len(model)) || x.bytes(from, to) != bytes {
			t.Fatalf("step %d: the index differs from the model", step)
		}
	}
}

// TestQuietGroupPinsNoSegments puts a few small entries of another group into every segment.
func TestQuietGroupPinsNoSegments(t *testing.T) {
	w, err := Open(t.TempDir(), Options{Sync: Never, SegmentBytes: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	const entries = 60
	for i := range uint64(entries) {
		for group, size := range []int{10, 20 << 10} {
			if err := w.Group(uint32(group)).StoreLog(&raft.Log{Index: i + 1, Data: make([]byte, size)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	err = w.Group(1).DeleteRange(1, entries)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil || len(w.segments) > 2 {
		t.Errorf("%d segments are left: %v", len(w.segments), err)
	}
}
