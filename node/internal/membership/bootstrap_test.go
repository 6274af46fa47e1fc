package membership

import (
	"errors"
	"slices"
	"testing"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// TestWitnessAdmission checks quorate-witness in docs/configuration.md: it applies in plain mode
// with one shard, and otherwise the node keeps the data. A Sentinel cannot, so it is refused.
func TestWitnessAdmission(t *testing.T) {
	t.Parallel()
	server, sentinel, data := slots.Node{Witness: true, Serves: true}, slots.Node{Witness: true}, slots.Node{}
	for name, c := range map[string]struct {
		mode      core.Options
		shards    int
		level     rules.Level
		who, want slots.Node
		err       error
	}{
		"data node":              {clusterMode, 1, rules.First, data, data, nil},
		"server":                 {plainMode, 1, rules.ServingWitness, server, server, nil},
		"server, two shards":     {plainMode, 2, rules.Newest, server, data, nil},
		"server, cluster mode":   {clusterMode, 1, rules.Newest, server, data, nil},
		"server, low level":      {plainMode, 1, rules.ServingWitness - 1, server, data, nil},
		"Sentinel":               {plainMode, 1, rules.TakesInNodes, sentinel, sentinel, nil},
		"Sentinel, cluster mode": {clusterMode, 1, rules.Newest, sentinel, sentinel, errWitnessInCluster},
		"Sentinel, low level":    {plainMode, 1, rules.TakesInNodes - 1, sentinel, sentinel, errWitnessTooEarly},
	} {
		n, _ := testCore(t, c.mode, testMap(t, 2, c.shards, c.level))
		bt := Bootstrap{n: n}
		if err := bt.checkWitness(&c.who); !errors.Is(err, c.err) || c.who != c.want {
			t.Errorf("%s: got %+v, %v; want %+v, %v", name, c.who, err, c.want, c.err)
		}
	}
}

// TestJoinAdmission checks which join requests are proposed to the control group.
func TestJoinAdmission(t *testing.T) {
	t.Parallel()
	n, _ := testCore(t, clusterMode, testMap(t, 2, 1, rules.Newest))
	bt := Bootstrap{n: n, join: &Join{n: n}}
	for name, c := range map[string]struct {
		change func(*joinRequest)
		want   string
	}{
		"proposed":      {func(*joinRequest) {}, core.ErrNoCluster.Error()},
		"older release": {func(r *joinRequest) { r.Level-- }, "upgrade that node"},
		"no level":      {func(r *joinRequest) { r.Level = 0 }, "at most 1"},
		"short ID":      {func(r *joinRequest) { r.ID = "a" }, "without ID or address"},
		"no host":       {func(r *joinRequest) { r.Host = "" }, "without ID or address"},
		"Sentinel":      {func(r *joinRequest) { r.Witness = true }, "hash slots"},
	} {
		req := joinRequest{Node: *testNode(3), Level: rules.Newest}
		c.change(&req)
		_, err := bt.serveJoin(t.Context(), req.ID, encode(t, req))
		wantError(t, name, err, c.want)
	}
}

// TestInitialShards checks "Limits on the number of shards" in docs/run.md.
func TestInitialShards(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		plain              bool
		nodes, asked, want int
	}{
		{true, 1, 64, 64}, {true, 1, 65, 1}, {true, 2, 2, 1}, {true, 3, 64, 64},
		{true, 3, 65, 1}, {true, 6, 128, 128}, {false, 2, 200, 200},
	} {
		bt := Bootstrap{n: core.MapWriter{Core: core.NewCore(core.Options{Cluster: true, Plain: c.plain, InitialGroups: c.asked})}}
		if got := bt.InitialShards(slices.Repeat([]*slots.Node{{}}, c.nodes), rules.Newest); got != c.want {
			t.Errorf("%+v: got %d shards", c, got)
		}
	}
}

// TestSentinelJoinsShards checks that the peer port also refuses a Sentinel if there are several
// shards. Their number can change between Admit and the join.
func TestSentinelJoinsShards(t *testing.T) {
	t.Parallel()
	n, _ := testCore(t, plainMode, testMap(t, 3, 2, rules.Newest))
	bt := Bootstrap{n: n, join: &Join{n: n}}
	req := joinRequest{Node: *testNode(4), Level: rules.Newest}
	req.Witness = true
	_, err := bt.serveJoin(t.Context(), req.ID, encode(t, req))
	wantError(t, "join", err, "several shards")
}
