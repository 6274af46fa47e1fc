package figures

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// TestCoordination aggregates two shards with three replicas each. The third machine has stopped
// reporting while it had a large backlog.
func TestCoordination(t *testing.T) {
	d, all := &state.Database{}, snapshot{}
	for id, age := range []time.Duration{0, 0, time.Hour} {
		before := parse("shard1:leases_granted=10\nshard2:leases_granted=10\n")
		now := parse(fmt.Sprintf("shard1:leases=3,captures=2,capture_backlog_bytes=%.0f,leases_granted=14\n", 100+age.Seconds()) +
			"shard2:leases=4,captures=2,capture_backlog_bytes=700,leases_granted=16,capture_rejections=8\n")
		before.at = now.at.Add(-2 * time.Second)
		machine := &machineSample{at: time.Now().Add(-age), members: map[int]map[int]row{}}
		for shard, values := range now.rows(before) {
			machine.shardsOf(id)[shard] = row{values: values}
		}
		d.Members, all[id] = append(d.Members, &state.Member{ID: id, Machine: id}), machine.latest()
	}
	r, _ := all.database(d, 0)
	got := dataKind.numbers(databaseFields, []row{r}).Now
	for name, want := range map[string]float64{"leases": 7, "captures": 2, "capture_backlog_bytes": 700, "leases_granted": 5, "capture_rejections": 4} {
		if got[name] != want {
			t.Errorf("%s is %v, want %v", name, got[name], want)
		}
	}
	if got := r.typed(time.Now()).CaptureBacklogBytes; got != 700 {
		t.Errorf("alerts see a backlog of %d, want 700", got)
	}
}
