package migration

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/slots"
)

// TestMayHaveShards checks the limits on the number of shards and their error messages.
func TestMayHaveShards(t *testing.T) {
	t.Parallel()
	data, witness := &slots.Node{}, &slots.Node{Witness: true}
	for _, c := range []struct {
		nodes []*slots.Node
		count int
		why   string
	}{
		{nil, 1, ""},
		{nil, 64, ""},
		{nil, 65, "1 to 64 shards"},
		{nil, 0, "1 to 64 shards"},
		{[]*slots.Node{data}, 16, ""},
		{[]*slots.Node{data, data}, 1, ""},
		{[]*slots.Node{data, data}, 2, "two nodes can have only one shard"},
		{[]*slots.Node{data, data, witness}, 2, "witness"},
		{[]*slots.Node{data, data, data}, 64, ""},
		{[]*slots.Node{data, data, data, data, data, data}, 128, ""},
		{[]*slots.Node{data, data, data, data, data, data}, 129, "1 to 128 shards"},
	} {
		err := CheckShardCount(c.nodes, c.count)
		if (err == nil) != (c.why == "") || err != nil && !strings.Contains(err.Error(), c.why) {
			t.Errorf("%d shards on %d nodes: %v", c.count, len(c.nodes), err)
		}
	}
}
