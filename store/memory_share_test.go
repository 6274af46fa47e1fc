package store

import (
	"testing"

	"github.com/hashicorp/raft"
)

// TestPrimaryNodesIgnoresIncarnations checks that a node counts once, even if its shards know it by
// different Raft IDs. It is not parallel, because neighbors belongs to the process.
func TestPrimaryNodesIgnoresIncarnations(t *testing.T) {
	lead := func(id string) int64 {
		addr, link := raft.NewInmemTransport("")
		r := openReplica(t, id, lonely{link}, nil)
		must(t, r.Bootstrap([]raft.Server{{ID: raft.ServerID(id), Address: addr}}))
		waitUntil(t, "the replica leads", func() bool { return r.Serving() != 0 })
		neighbors.Store(r, uint64(0))
		t.Cleanup(func() { neighbors.Delete(r) })
		return primaryNodes()
	}
	before := lead("first")
	if got := lead("first.2"); got != before {
		t.Fatalf("%d nodes with another incarnation, want %d", got, before)
	}
	if got := lead("second"); got != before+1 {
		t.Errorf("%d nodes with another node, want %d", got, before+1)
	}
}
