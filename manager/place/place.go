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

// Copies is how many members a database has that survives the loss of a machine: with fewer nobody could take over by itself.
const Copies = 3

// What a member takes of its machine's memory: the data, and as much again for the process, its buffers and snapshots. Without a limit
// nothing can be promised, and it counts like a small one.
const (
	overhead  = 2
	leastNeed = 64 << 20
	usable    = 0.9 // of a machine's memory: the system needs the rest
)

// Need returns how much memory a member of such a database may take.
func Need(w *state.Wanted) int64 { return max(leastNeed, overhead*w.Memory()) }

// NeedOf is Need for a member that is there. A witness counts like a small one.
func NeedOf(d *state.Database, member *state.Member) int64 {
	if member.Witness {
		return leastNeed
	}
	return Need(&d.Wanted)
}

// Total returns how much memory of a machine can be promised.
func Total(m *state.Machine) int64 { return int64(usable * float64(m.Memory)) }

// Free returns how much memory of a machine isn't promised yet.
func Free(s *state.State, machine int) int64 {
	free := Total(s.Machines[machine])
	for _, d := range s.Databases {
		if member := d.MemberOn(machine); member != nil {
			free -= NeedOf(d, member)
		}
	}
	return free
}

// request is what is looked for.
type request struct {
	s      *state.State
	d      *state.Database
	usable func(machine int) bool // it answers
	taken  map[int]bool           // machines that have a member, or can't have one
	zones  map[string]int         // members in each
}

// Members returns machines for the members that a database lacks. up reports whether a machine answers.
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
	want, problem := r.copies()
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

// copies returns how many members the database is to have.
func (r *request) copies() (int, *state.Problem) {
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

// next returns the machine with the most room, in a zone with the fewest members.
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
	return 0, state.Invalid("insufficient_resources", "the database needs %s on %s: %s%s", bytesize.Text(need), which, strings.Join(full, ", "), why(&r.d.Wanted))
}

// why explains what a member needs where that isn't what somebody has asked for.
func why(w *state.Wanted) string {
	if Need(w) == w.Size { // with copies half of it is for data
		return ""
	}
	return fmt.Sprintf(". A server reserves twice the size of its data, for buffers and snapshots, and at least %s", bytesize.Text(leastNeed))
}

func (r *request) better(a, b int) bool {
	za, zb := r.zones[r.s.Machines[a].Zone], r.zones[r.s.Machines[b].Zone]
	return cmp.Or(cmp.Compare(zb, za), cmp.Compare(Free(r.s, a), Free(r.s, b))) > 0
}

// Larger returns why a database can't have more memory where it is, nil if it can.
func Larger(s *state.State, d *state.Database, wanted *state.Wanted) *state.Problem {
	then := *d
	then.Wanted = *wanted
	for _, m := range d.Members {
		more := Need(wanted) - NeedOf(d, m)
		if m.Witness && (then.Witnessed() || !wanted.Replicated) {
			continue
		}
		if free := Free(s, m.Machine); more > 0 && free < more {
			return state.Invalid("insufficient_resources", "the database needs %s more on node %d, which has %s free%s", bytesize.Text(more), m.Machine, bytesize.Text(max(0, free)), why(wanted))
		}
	}
	return nil
}

// Port returns a free port for a database, or why there is none. wanted is 0 for any but those that are occupied.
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
