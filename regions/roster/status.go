package roster

import "strings"

// Status is the state of all regions as one of them sees it. REGIONS returns it.
type Status struct {
	Name     string    `json:"name"`
	Role     string    `json:"role"`
	Home     string    `json:"home"`
	Writes   int64     `json:"writes"`    // Writes that this region has, from all regions.
	OnlyHere int64     `json:"only_here"` // writes that would be lost with this region; -1: not counted yet
	Regions  []Row     `json:"regions"`   // This region comes first.
	Homes    []HomeRow `json:"homes"`     // In matching order, with * last.

	Level  int      `json:"level,omitempty"`  // this region's feature level; 0: it runs release 0.6.0
	Admits []string `json:"admits,omitempty"` // the only regions that may join; empty: any
}

// All replaces the name of the primary region for keys that all regions write.
const All = "ALL"

// HomeRow names the region that writes the keys matching a pattern.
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

// Row is the status of one region. Unknown numbers are -1.
type Row struct {
	Name string `json:"name"`
	// Role is "home" (primary), "heir" (primary, but not ready yet), "copy" (secondary), "active",
	// "joining", "restored" or "given-up" (removed).
	Role      string   `json:"role"`
	Reached   bool     `json:"reached"`
	Heard     int64    `json:"heard_ms"` // The time since its last reply.
	Late      int64    `json:"late_ms"`  // Lag: it has all writes acknowledged this long ago.
	Lacks     int64    `json:"lacks"`    // The number of writes that it has not received.
	Slots     int64    `json:"slots"`    // The number of slots that it has received.
	Clock     int64    `json:"clock_ms"` // How far its clock is ahead.
	Addresses []string `json:"addresses"`
	Problem   string   `json:"problem"`
}
