package metrics

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestPage(t *testing.T) {
	m := New(func() []GroupFigures {
		return []GroupFigures{{Group: "1", State: "Leader", Term: 7, AppliedIndex: 42, Serving: true, ReplicaLag: 1500 * time.Millisecond},
			{Group: "2", State: "Follower", LastContact: time.Now().Add(-time.Hour)}}
	}, func() ServerFigures {
		return ServerFigures{Clients: 3, ArchiveBehind: 90 * time.Second, ArchiveOK: true, ArchiveDamage: 2, ClusterComplete: true, UsedMemory: 1 << 20, EvictedKeys: 5, RDBLastSave: time.Unix(1700000000, 0), AOFWriteFailed: true}
	})
	m.Command("get").Observe(2, time.Millisecond, false)
	m.Command("set").Observe(1, time.Millisecond, true)
	for _, d := range []time.Duration{0, 25 * time.Microsecond, 25*time.Microsecond + 1, 50 * time.Microsecond, 3276800 * time.Microsecond, time.Minute} {
		m.Command("ping").Observe(1, d, false)
	}
	m.LogWrite(time.Millisecond)
	w := httptest.NewRecorder()
	m.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for _, line := range []string{
		`quorate_command_duration_seconds_count{command="get"} 2`,
		`quorate_command_duration_seconds_bucket{command="get",le="0.0008"} 0`,
		`quorate_command_duration_seconds_bucket{command="get",le="0.0016"} 2`,
		`quorate_command_duration_seconds_sum{command="get"} 0.002`,
		`quorate_command_duration_seconds_bucket{command="ping",le="2.5e-05"} 2`,
		`quorate_command_duration_seconds_bucket{command="ping",le="5e-05"} 4`,
		`quorate_command_duration_seconds_bucket{command="ping",le="3.2768"} 5`,
		`quorate_command_duration_seconds_bucket{command="ping",le="+Inf"} 6`,
		`quorate_command_errors_total{command="set"} 1`,
		`quorate_group_state{group="1",state="Leader"} 1`,
		`quorate_group_state{group="1",state="Follower"} 0`,
		`quorate_group_applied_index{group="1"} 42`,
		`quorate_group_replica_lag_seconds{group="1"} 1.5`,
		`quorate_log_write_duration_seconds_count 1`,
		`quorate_clients 3`,
		`quorate_used_memory_bytes 1.048576e+06`,
		`quorate_evicted_keys_total 5`,
		`quorate_rdb_last_save_timestamp_seconds 1.7e+09`,
		`quorate_rdb_last_bgsave_failed 0`,
		`quorate_aof_last_write_failed 1`,
		`quorate_archive_behind_seconds 90`,
		`quorate_archive_ok 1`,
		`quorate_archive_damage_found 2`,
		`quorate_cluster_complete 1`,
	} {
		if !strings.Contains(w.Body.String(), line+"\n") {
			t.Errorf("the page lacks %s", line)
		}
	}
	// Only of the follower, and it grows.
	if _, contact, _ := strings.Cut(w.Body.String(), "\nquorate_group_last_contact_seconds"); !strings.HasPrefix(contact, `{group="2"} 360`) {
		t.Errorf("last contact: %.40s", contact)
	}
}
