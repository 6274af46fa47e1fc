package exporter

import (
	"cmp"

	"github.com/quorate/quorate/manager/state"
)

// coordination exports a database's leases and captures, with each shard counted once.
func (s *scrape) coordination(d *state.Database) {
	now := cmp.Or(s.present.Databases[d.ID], nothing).Now
	for _, name := range []string{"leases", "lease_attached_keys", "captures", "capture_backlog_bytes"} {
		s.gauge("quorate_database_"+name, now[name], s.database(d))
	}
	for _, name := range []string{"leases_granted", "leases_expired", "fence_rejections", "capture_entries", "capture_resets", "capture_rejections"} {
		s.gauge("quorate_database_"+name+"_per_second", now[name], s.database(d))
	}
}
