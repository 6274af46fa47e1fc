package excerpt

import (
	"bytes"
	"runtime"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// TestStreamExcerptMemory checks that the memory for an excerpt does not grow with the product of
// its pending entries and the length of names, or the number of extents.
func TestStreamExcerptMemory(t *testing.T) {
	const pending = 1000
	name, s := bytes.Repeat([]byte("n"), 4<<10), &keyspace.Stream{}
	g := s.CreateGroup(name, keyspace.StreamID{MS: pending}, pending)
	owner := g.CreateConsumer(name, 1)
	for ms := range uint64(pending) {
		s.Add(keyspace.StreamID{MS: ms + 1}, [][]byte{[]byte("f"), []byte("v")}, &limits)
		g.Assign(keyspace.StreamID{MS: ms + 1}, owner)
	}
	extent := call.Extent{Kind: keyspace.KindStream, Count: pending, Grouped: true, Group: name, Consumer: name}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	v := Of(new(keyspace.NewStreamValue(s)), slices.Repeat([]call.Extent{extent}, 200), false).Build()
	runtime.ReadMemStats(&after)

	if got := v.Stream().Group(name).Find(keyspace.StreamID{MS: pending}); got == nil {
		t.Error("the excerpt lacks the last pending entry")
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 4<<20 {
		t.Errorf("the excerpt allocated %d bytes", allocated)
	}
}
