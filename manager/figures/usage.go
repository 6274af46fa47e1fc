package figures

import (
	"bytes"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// reportDays is the number of days in the usage report.
const reportDays = 31

// usage is a database's usage on one day, with the field names of Redis Enterprise.
type usage struct {
	Cluster     string  `json:"cluster_name"`
	Date        string  `json:"date"`
	Database    int     `json:"bdb_uid"`
	Name        string  `json:"bdb_name"`
	Used        int64   `json:"used_memory"`        // bytes, on average
	Provisioned int64   `json:"provisioned_memory"` // the current limit
	Shards      int     `json:"master_shards_count"`
	Commands    float64 `json:"ops_sec"` // on average
	Hours       float64 `json:"measured_hours"`
	Replication bool    `json:"replication"`
	Persistence string  `json:"persistence"`
	Backup      bool    `json:"backup"`
}

// usageRoute serves the usage report: one JSON line per database and day, followed by a checksum.
func usageRoute(keeper func() *Keeper) *route.Route {
	return &route.Route{Pattern: "GET /v1/usage_report", Right: access.ViewStats, Run: func(r *route.Request) (any, error) {
		var all []*state.Database
		for _, id := range r.State.DatabaseIDs() {
			all = append(all, r.State.Databases[id])
		}
		now := time.Now()
		known := keeper().databases(r.Context(), all, &span{rings: []int{1, 2, 3, 4, 5}, from: now.UTC().Truncate(24 * time.Hour).Add(-(reportDays - 1) * 24 * time.Hour).Unix()})
		var text bytes.Buffer
		lines := json.NewEncoder(&text)
		for _, d := range all {
			for _, day := range days(known[d.ID]) {
				line := day.usage(r.State.Cluster.Name, d)
				line.Backup = plan.Of(r.State, d.ID).Active()
				if err := lines.Encode(line); err != nil {
					return nil, err
				}
			}
		}
		sum := md5.Sum(text.Bytes()) // detects truncation; not for security
		text.WriteString(hex.EncodeToString(sum[:]) + "\n")
		return &route.Text{Type: "application/x-ndjson", Text: text.Bytes()}, nil
	}}
}

// days returns one row per UTC day. It starts with the 12-hour ring, and uses successively finer
// rings for the recent time that the coarser ones do not cover yet.
func days(all rings) (sums []row) {
	byDay, until := map[int64][]row{}, int64(0)
	for ring := 5; ring >= 1; ring-- {
		for _, r := range all[ring] {
			if r.start >= until {
				day := r.start / 86400 * 86400
				byDay[day], until = append(byDay[day], r), r.start+Rings[ring].Seconds
			}
		}
	}
	for day, rows := range byDay {
		sums = append(sums, dataKind.mean(day, 86400, rows))
	}
	slices.SortFunc(sums, func(a, b row) int { return int(a.start - b.start) })
	return sums
}

func (r row) usage(cluster string, d *state.Database) *usage {
	w, persistence := &d.Wanted, "aof" // always on; only the fsync policy varies
	if len(w.Save) > 0 {
		persistence = "aof,snapshot"
	}
	return &usage{Cluster: cluster, Date: time.Unix(r.start, 0).UTC().Format(time.DateOnly), Database: d.ID, Name: w.Name, Used: int64(r.values[used]), Provisioned: w.Size, Shards: w.Shards,
		Commands: r.values[reads] + r.values[writes] + r.values[others], Hours: r.seconds / 3600, Replication: w.Replicated, Persistence: persistence}
}
