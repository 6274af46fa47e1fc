package exporter

import (
	"cmp"

	"github.com/quorate/quorate/manager/state"
)

// This file exports the Prometheus metrics of two features. A lease is a key that a client holds
// while it keeps renewing it, and FENCE rejects the commands of a former holder (docs/leases.md). A
// capture is a stream of all changes to selected keys (docs/changes.md). Its backlog is the changes
// that have not reached the stream yet, and a reset tells readers that changes may be missing.

// coordinationMetrics has each metric's field in the statistics API, and its help text.
var coordinationMetrics = map[string]struct{ field, help string }{
	"quorate_database_leases":                        {"leases", "Leases that are held."},
	"quorate_database_lease_attached_keys":           {"lease_attached_keys", "Keys attached to leases."},
	"quorate_database_leases_granted_per_second":     {"leases_granted", "Lease acquisitions per second."},
	"quorate_database_leases_expired_per_second":     {"leases_expired", "Expired leases per second."},
	"quorate_database_fence_rejections_per_second":   {"fence_rejections", "Rejected FENCE commands per second."},
	"quorate_database_captures":                      {"captures", "Defined captures."},
	"quorate_database_capture_backlog_bytes":         {"capture_backlog_bytes", "Largest backlog of one capture in one shard."},
	"quorate_database_capture_entries_per_second":    {"capture_entries", "Capture entries written per second."},
	"quorate_database_capture_resets_per_second":     {"capture_resets", "Capture resets written per second."},
	"quorate_database_capture_rejections_per_second": {"capture_rejections", "Writes refused per second because of a backlog."},
}

// coordination exports a database's leases and captures, with each shard counted once.
func (s *scrape) coordination(d *state.Database) {
	now := cmp.Or(s.present.Databases[d.ID], noMetrics).Now
	for name, m := range coordinationMetrics {
		s.gauge(name, now[m.field], s.database(d))
	}
}
