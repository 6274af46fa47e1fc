package exporter

import "github.com/quorate/quorate/manager/state"

// regionMetrics exports the replication status of a database's regions, as seen from this region.
// Negative values mean unknown, and are omitted.
func (s *scrape) regionMetrics(d *state.Database) {
	now := s.regions[d.ID]
	if now == nil {
		return
	}
	known := func(name string, v float64, of labels) {
		if v >= 0 {
			s.gauge(name, v, of)
		}
	}
	known("quorate_region_only_here_writes", float64(now.OnlyHere), s.database(d))
	for _, r := range now.Regions {
		of := append(s.database(d), "region", r.Name)
		s.gauge("quorate_region_reached", boolValue(r.Reached), of)
		known("quorate_region_late_seconds", float64(r.Late)/1000, of)
		known("quorate_region_lacking_writes", float64(r.Lacks), of)
	}
}
