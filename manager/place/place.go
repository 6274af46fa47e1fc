// Package place chooses the machines and the port for a database.
//
// Placement is a pure function of the cluster's state, so all managers reach the same result. It
// counts reserved memory instead of used memory, so a database can always grow to its limit.
package place

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/state"
)

// Copies is the number of members of a replicated database: the fewest that keep a majority, and so
// fail over automatically, when a machine is lost.
const Copies = 3

// A member reserves memory for its data, and as much again for the process, its buffers and
// snapshots. A database without a memory limit gets no guarantee, and reserves only the minimum.
const (
	overhead       = 2
	minReservation = 64 << 20
	usable         = 0.9 // the share of a machine's memory for databases; the rest is for the OS
)

// Need returns the bytes of memory that a replica of a database with these settings reserves.
func Need(w *state.Wanted) int64 { return max(minReservation, overhead*w.Memory()) }

// NeedOf is like Need for a specific member. A witness reserves only the minimum.
func NeedOf(d *state.Database, member *state.Member) int64 {
	if member.Witness {
		return minReservation
	}
	return Need(&d.Wanted)
}

// Total returns how much of a machine's memory databases can reserve.
func Total(m *state.Machine) int64 { return int64(usable * float64(m.Memory)) }

// Free returns a machine's unreserved memory, which is negative if it is overcommitted.
func Free(s *state.State, machine int) int64 {
	free := Total(s.Machines[machine])
	for _, d := range s.Databases {
		if member := d.MemberOn(machine); member != nil {
			free -= NeedOf(d, member)
		}
	}
	return free
}

// request is the state of one placement search.
type request struct {
	s      *state.State
	d      *state.Database
	usable func(machine int) bool // reports whether a machine is up
	taken  map[int]bool           // machines that have a member, or were just chosen for one
	zones  map[string]int         // the number of members in each zone
}

// Members chooses machines for a database's missing members. up reports whether a machine is
// reachable. If only some members fit, it returns their machines along with the problem.
func Members(s *state.State, d *state.Database, up func(machine int) bool) ([]int, *state.Problem) {
	r := &request{s: s, d: d, usable: up, taken: map[int]bool{}, zones: map[string]int{}}
	there := 0
	for _, m := range d.Members {
		r.taken[m.Machine] = true
		if at := s.Machines[m.Machine]; at != nil && !m.Leaving {
			there++
			r.zones[at.Zone]++
		}
	}
	want, problem := r.replicaCount()
	if problem != nil {
		return nil, problem
	}
	var found []int
	for there+len(found) < want {
		id, problem := r.next(NeedOf(d, &state.Member{Witness: d.AddsWitness(len(found))}))
		if problem != nil {
			return found, problem
		}
		found = append(found, id)
		r.taken[id] = true
		r.zones[s.Machines[id].Zone]++
	}
	return found, nil
}

// replicaCount returns how many members the database should have.
func (r *request) replicaCount() (int, *state.Problem) {
	if !r.d.Wanted.Replicated {
		return 1, nil
	}
	machines, zones := 0, map[string]bool{}
	for _, m := range r.s.Machines {
		if !m.Leaving && !m.Maintenance {
			machines++
			zones[m.Zone] = true
		}
	}
	if machines < 2 {
		return 0, state.Invalid("replication_node_violation", "replication requires at least 2 machines, but the cluster has %d: run \"quorate manager join\" on another machine", machines)
	}
	if machines == 2 && r.d.Wanted.Shards > 1 {
		return 0, state.Invalid("invalid_sharding", "replication with several shards requires 3 machines, but the cluster has 2")
	}
	if r.d.Wanted.Zones && len(zones) < min(Copies, machines) {
		return 0, state.Invalid("rack_awareness_violation", "rack_aware requires machines in %d zones, but the cluster has %s", min(Copies, machines), named(zones))
	}
	return min(Copies, machines), nil
}

func named(zones map[string]bool) string {
	names := slices.Sorted(maps.Keys(zones))
	if len(names) == 1 && names[0] == "" {
		return "none: set a machine's zone when it joins"
	}
	return fmt.Sprintf("%d (%s)", len(names), strings.Join(names, ", "))
}

// next chooses a machine with at least need bytes unreserved. It prefers the zone with the fewest
// members, and then the most unreserved memory.
func (r *request) next(need int64) (int, *state.Problem) {
	best, full := 0, []string{}
	for _, id := range r.s.MachineIDs() {
		m := r.s.Machines[id]
		if r.taken[id] || m.Leaving || m.Maintenance || !r.usable(id) || r.d.Wanted.Zones && r.zones[m.Zone] > 0 {
			continue
		}
		if free := Free(r.s, id); free < need {
			full = append(full, fmt.Sprintf("node %d has %s free", id, bytesize.Text(max(0, free))))
			continue
		}
		if best == 0 || r.better(id, best) {
			best = id
		}
	}
	if best != 0 {
		return best, nil
	}
	which := "a machine"
	if len(r.taken) > 0 {
		which = "another machine"
	}
	if len(full) == 0 {
		return 0, state.Invalid("insufficient_resources", "the database needs %s on %s, but no other machine is up and accepting databases", bytesize.Text(need), which)
	}
	return 0, state.Invalid("insufficient_resources", "the database needs %s on %s: %s%s", bytesize.Text(need), which, strings.Join(full, ", "), explainReservation(&r.d.Wanted))
}

// explainReservation returns a suffix for an error message if a member's reservation differs from
// the size that the user requested.
func explainReservation(w *state.Wanted) string {
	if Need(w) == w.Size { // with replication, the data limit is half of Size
		return ""
	}
	return fmt.Sprintf(". A server reserves twice the size of its data, for buffers and snapshots, and at least %s", bytesize.Text(minReservation))
}

func (r *request) better(a, b int) bool {
	za, zb := r.zones[r.s.Machines[a].Zone], r.zones[r.s.Machines[b].Zone]
	return cmp.Or(cmp.Compare(zb, za), cmp.Compare(Free(r.s, a), Free(r.s, b))) > 0
}

// Larger checks that a database's current machines have enough memory for the wanted settings.
func Larger(s *state.State, d *state.Database, wanted *state.Wanted) *state.Problem {
	then := *d
	then.Wanted = *wanted
	for _, m := range d.Members {
		more := Need(wanted) - NeedOf(d, m)
		if m.Witness && (then.Witnessed() || !wanted.Replicated) {
			continue
		}
		if free := Free(s, m.Machine); more > 0 && free < more {
			return state.Invalid("insufficient_resources", "the database needs %s more on node %d, which has %s free%s", bytesize.Text(more), m.Machine, bytesize.Text(max(0, free)), explainReservation(wanted))
		}
	}
	return nil
}

// Port checks that the cluster does not use the port wanted. If wanted is 0, it chooses the lowest
// free port that is not in occupied, the set of ports that other programs use.
func Port(s *state.State, wanted int, occupied map[int]bool) (int, *state.Problem) {
	taken := s.Ports()
	if wanted != 0 {
		if taken[wanted] {
			return 0, state.Invalid("port_unavailable", "port %d is in use by another database or a manager", wanted)
		}
		return wanted, nil
	}
	for port := state.FirstPort; port <= state.LastPort; port++ {
		if !occupied[port] && !taken[port] {
			return port, nil
		}
	}
	return 0, state.Invalid("port_unavailable", "all ports from %d to %d are in use", state.FirstPort, state.LastPort)
}
