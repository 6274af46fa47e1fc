package databases

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"
)

// TestWitness: a replicated database has two copies and a witness. While programs write at all machines its primary moves to the witness's machine, a
// machine dies, and its owner has it keep three copies. No acknowledged write is lost.
func TestWitness(t *testing.T) {
	t.Parallel()
	w := begin(t, 3)
	at := w.machines[0].address
	var d struct {
		database
		Witness int `json:"witness_node"`
	}
	type shard struct {
		ID   string `json:"uid"`
		Node string `json:"node_uid"`
		Role string `json:"role"`
	}
	var shards []shard
	settles := func(what string, copies int, also func() bool) {
		t.Helper()
		w.until(what, func() error {
			d.Witness, shards = 0, nil
			if err := w.api.ask(w.ctx, at, http.MethodGet, "/v1/bdbs/1", nil, &d); err != nil {
				return err
			}
			err := w.api.ask(w.ctx, at, http.MethodGet, "/v1/shards", nil, &shards)
			if err == nil && (d.Status != "active" || d.Reason != "" || len(shards) != copies || (d.Witness == 0) != (copies == 3) || !also()) {
				err = fmt.Errorf("it is %+v, with %+v", d, shards)
			}
			return err
		})
	}
	primary := func() shard {
		return shards[max(0, slices.IndexFunc(shards, func(s shard) bool { return s.Role == "master" }))]
	}
	w.must(w.api.ask(w.ctx, at, http.MethodPost, "/v1/bdbs", map[string]any{"name": "db", "memory_size": 200 << 20, "replication": true}, nil))
	settles("two copies and a witness", 2, func() bool { return primary().Role == "master" })
	programs := write(w.ctx, []string{at, w.machines[1].address, w.machines[2].address}, d.Endpoints[0].Port, 6)
	defer programs.stop()

	from, to := primary().Node, strconv.Itoa(d.Witness)
	w.must(w.api.ask(w.ctx, at, http.MethodPost, "/v1/shards/actions/migrate", map[string]any{"shard_uids": []string{primary().ID}, "target_node_uid": to, "preserve_roles": true}, nil))
	settles("the two have exchanged their roles", 2, func() bool { return primary().Node == to && strconv.Itoa(d.Witness) == from })

	lost, _ := strconv.Atoi(to)
	at = w.machines[d.Witness-1].address
	w.must(w.machines[lost-1].off())
	settles("the other copy leads", 2, func() bool { return primary().Role == "master" && primary().Node != to })
	w.must(w.machines[lost-1].start())
	w.until("its owner is heard", func() error {
		return w.api.ask(w.ctx, at, http.MethodPut, "/v1/bdbs/1", map[string]any{"witness": false}, nil)
	})
	settles("three copies", 3, func() bool { return true })

	programs.stop()
	if acked, err := programs.check(w.ctx, at, d.Endpoints[0].Port); err != nil || acked == 0 {
		t.Errorf("%d acknowledged writes: %v", acked, err)
	}
}
