package roster

import "strings"

// Status is the state of all regions as one of them sees it. REGIONS returns it, and the manager
// passes it on as JSON, so that operators can judge the lag and the risk of a promotion.
type Status struct {
	Name     string    `json:"name"`      // This region's name.
	Role     string    `json:"role"`      // This region's role; see Row.
	Home     string    `json:"home"`      // The primary region. Homes says who writes which keys.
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
	Ready   bool   `json:"ready"` // False while Region waits for the earlier writes to the keys.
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
	// Role is one of:
	//
	//	home      the primary region
	//	heir      a new primary region, which accepts no writes until it has those of the others
	//	copy      a secondary region
	//	active    a region of an active-active database, in which all regions write
	//	joining   a new region that is still receiving the data
	//	restored  a region that has lost writes, and is fetching them from the others
	//	given-up  a removed region
	Role      string   `json:"role"`
	Reached   bool     `json:"reached"`
	Heard     int64    `json:"heard_ms"` // The time since its last reply.
	Late      int64    `json:"late_ms"`  // Lag: it has all writes acknowledged this long ago.
	Lacks     int64    `json:"lacks"`    // The number of writes that it has not received.
	Slots     int64    `json:"slots"`    // How many of the 16384 slots its initial sync has copied.
	Clock     int64    `json:"clock_ms"` // How far its clock is ahead.
	Addresses []string `json:"addresses"`
	Problem   string   `json:"problem"`
}
