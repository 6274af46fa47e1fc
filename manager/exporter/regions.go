package exporter

import "github.com/quorate/quorate/manager/state"

// inRegions shows how the regions of a database are, as this one sees them. What it doesn't know is left out.
func (s *scrape) inRegions(d *state.Database) {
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
		s.gauge("quorate_region_reached", truth(r.Reached), of)
		known("quorate_region_late_seconds", float64(r.Late)/1000, of)
		known("quorate_region_lacking_writes", float64(r.Lacks), of)
	}
}
