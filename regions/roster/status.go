package roster

import "strings"

// Status is how the regions are, as one of them sees it: what REGIONS shows.
type Status struct {
	Name     string    `json:"name"`
	Role     string    `json:"role"`
	Home     string    `json:"home"`
	Writes   int64     `json:"writes"`    // of all regions, that this one has had
	OnlyHere int64     `json:"only_here"` // writes that would be lost with this region; -1: not counted yet
	Regions  []Row     `json:"regions"`   // this one first
	Homes    []HomeRow `json:"homes"`     // in the order in which they are tried; * is the last

	Level  int      `json:"level,omitempty"`  // this region's feature level; 0: it runs release 0.6.0
	Admits []string `json:"admits,omitempty"` // the only regions that may join; empty: any
}

// All stands for the home of keys that all regions write.
const All = "ALL"

// HomeRow is who writes the keys that match a pattern.
type HomeRow struct {
	Pattern string `json:"pattern"`
	Region  string `json:"region"`
	Ready   bool   `json:"ready"`
}

// WrittenElsewhere lists the patterns that regions other than the primary region write, such as
// "cache:* (ALL), job:* (us)". It returns "" if there are none, or if primary is All.
func WrittenElsewhere(homes []HomeRow, primary string) string {
	var others []string
	for _, h := range homes {
		if primary != All && h.Region != primary && h.Pattern != "*" {
			others = append(others, h.Pattern+" ("+h.Region+")")
		}
	}
	return strings.Join(others, ", ")
}

// Row is how one region is. Figures that aren't known are -1.
type Row struct {
	Name      string   `json:"name"`
	Role      string   `json:"role"` // home, heir, copy, active, joining, restored or given-up
	Reached   bool     `json:"reached"`
	Heard     int64    `json:"heard_ms"` // how long ago
	Late      int64    `json:"late_ms"`  // it has all that was acknowledged so long ago
	Lacks     int64    `json:"lacks"`    // writes
	Slots     int64    `json:"slots"`    // that have arrived
	Clock     int64    `json:"clock_ms"` // how far its clock is ahead
	Addresses []string `json:"addresses"`
	Problem   string   `json:"problem"`
}
