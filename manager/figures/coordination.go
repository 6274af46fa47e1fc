package figures

// This file collects the metrics of leases (keys that a client holds while it renews them) and of
// captures (streams of the changes to selected keys). A column is an index into a row of metrics:
// see columns.go. The columns before leasesGranted are gauges, and the others are counters that are
// stored as rates.

// coordinationColumns names the columns from leases to captureRejections. A shard's line in INFO
// totals and the REST API use the same names.
var coordinationColumns = []string{"leases", "lease_attached_keys", "captures", "capture_backlog_bytes",
	"leases_granted", "leases_expired", "fence_rejections", "capture_entries", "capture_resets", "capture_rejections"}

func coordinationFields() (all []field) {
	for i, name := range coordinationColumns {
		all = append(all, plain(name, leases+i))
	}
	return all
}

// readCoordination fills in a replica's columns from two consecutive readings.
func readCoordination(v []float64, was, now map[string]float64, seconds float64) {
	for i, name := range coordinationColumns {
		if column := leases + i; column < leasesGranted {
			v[column] = now[name]
		} else {
			v[column] = counterRate(was, now, name, seconds)
		}
	}
}

// addCoordination adds a shard's columns to those of its database. Every shard has the definitions
// of all captures, and the limit on the backlog applies to each shard separately.
func addCoordination(database, shard []float64) {
	for i := leases; i <= captureRejections; i++ {
		if i == captures || i == captureBacklog {
			database[i] = max(database[i], shard[i])
		} else {
			database[i] += shard[i]
		}
	}
}
