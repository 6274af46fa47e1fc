package compat

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/harness"
)

// TestReplicaWithoutType checks that redis-server keeps its data, with its link down, while a key
// exists that it cannot load. Quorate follows the same server without interruption.
func TestReplicaWithoutType(t *testing.T) {
	ctx := t.Context()
	addr := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1}).Addr(0)
	source, redis := dial(ctx, t, addr), dial(ctx, t, startRedis(t))
	// A single node would join the source instead of following its stream.
	nodes := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3, Loopback: true})
	quorate := dial(ctx, t, nodes.Addr(0))
	must(t, source, "SET", "k", "before")
	follow(t, redis, addr)
	must(t, source, "BF.ADD", "seen", "a")
	follow(t, quorate, addr)
	eventually(t, "Quorate has the file", func() bool {
		r, err := quorate.Do("GET", "k")
		return err == nil && string(r.Str) == "before"
	})
	must(t, source, "BF.ADD", "seen", "b")
	must(t, source, "SET", "k", "after")
	eventually(t, "Quorate has the item", func() bool {
		return strings.Contains(must(t, quorate, "BF.EXISTS", "seen", "b"), "1")
	})
	eventually(t, "Redis is refused", func() bool {
		return strings.Contains(must(t, source, "INFO", "errorstats"), "NOMASTERLINK")
	})
	if got := must(t, redis, "GET", "k"); !strings.Contains(got, "before") {
		t.Errorf("Redis has %s, want its previous value", got)
	}
	must(t, source, "DEL", "seen")
	eventually(t, "Redis synchronizes again", func() bool {
		return strings.Contains(must(t, redis, "INFO", "replication"), "master_link_status:up")
	})
}
