package requests

import (
	"context"
	"fmt"
	"slices"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file handles operators' requests to take machines out of service, temporarily or
// permanently. It only edits the cluster's desired state, in which a member is a database's replica
// on one machine. To move a member, it marks it as Leaving and adds another. The leading manager
// then moves the data.

// editMachine applies edit to a machine. If edit reports a change, the change is stored with an
// event of type what.
func (q *Requests) editMachine(ctx context.Context, who string, id int, what string, edit func(*state.State, *state.Machine) (bool, error)) error {
	_, err := q.Cluster.Load().Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		at := s.Machines[id]
		if at == nil {
			return nil, &state.Problem{Code: "node_not_found", Text: fmt.Sprintf("node %d does not exist", id), Missing: true}
		}
		if changed, err := edit(s, at); err != nil || !changed {
			return nil, err
		}
		return []system.Event{{Type: what, Machine: id}}, nil
	})
	return err
}

// Maintain turns maintenance mode on, which moves the databases off a machine, or off, which moves
// them back.
func (q *Requests) Maintain(ctx context.Context, who string, id int, on bool) error {
	what := events.MaintenanceEnds
	if on {
		what = events.MaintenanceBegins
	}
	return q.editMachine(ctx, who, id, what, func(s *state.State, at *state.Machine) (bool, error) {
		if at.Maintenance == on {
			return false, nil
		}
		at.Maintenance = on
		if !on {
			refill(s, at)
			return true, nil
		}
		at.Had = nil
		for _, n := range s.DatabaseIDs() {
			if s.Databases[n].MemberOn(id) != nil {
				at.Had = append(at.Had, n)
			}
		}
		return true, nil
	})
}

// refill moves databases back to a machine after maintenance, if they still fit. Each returning
// member replaces one of the database's members: see replacedBy.
func refill(s *state.State, at *state.Machine) {
	for _, n := range at.Had {
		d := s.Databases[n]
		if d == nil || d.Status == state.Deleting || d.Status == state.Failed || d.MemberOn(at.ID) != nil || place.Free(s, at.ID) < place.Need(&d.Wanted) {
			continue
		}
		// If the database is short of replicas, no member has to leave.
		if machines, problem := place.Members(s, d, func(id int) bool { return id == at.ID }); problem != nil || len(machines) == 0 {
			replacedBy(s, d, at).Leaving = true
		}
		s.AddMember(d, at.ID)
	}
	at.Had = nil
}

// replacedBy returns the member that leaves when a database returns to a machine: the one in the
// machine's zone if the database is rack-aware and has one there, and otherwise the newest.
func replacedBy(s *state.State, d *state.Database, at *state.Machine) *state.Member {
	newest := d.Members[0]
	for _, member := range d.Staying() {
		if other := s.Machines[member.Machine]; d.Wanted.Zones && other != nil && other.Zone == at.Zone {
			return member
		}
		if member.ID > newest.ID {
			newest = member
		}
	}
	return newest
}

// Remove marks a machine as leaving the cluster, and assigns its replicas to other machines. If a
// replica cannot be placed, Remove fails and changes nothing.
func (q *Requests) Remove(ctx context.Context, who string, id int) error {
	return q.editMachine(ctx, who, id, events.RemovalRequested, func(s *state.State, at *state.Machine) (bool, error) {
		if at.Leaving {
			return false, nil
		}
		if len(s.Machines) == 1 {
			return false, state.Invalid("last_node", "cannot remove the only machine of the cluster")
		}
		if !slices.ContainsFunc(s.MachineIDs(), func(other int) bool { return other != id && !s.Machines[other].Leaving }) {
			return false, state.Invalid("last_node", "cannot remove node %d, because all other machines are already leaving the cluster", id)
		}
		at.Leaving = true
		for _, n := range s.DatabaseIDs() {
			d := s.Databases[n]
			member := d.MemberOn(id)
			if member == nil {
				continue
			}
			if q.strands(d, id) {
				return false, state.Invalid("node_away", "the only replica of database %d (%s) is on node %d, which is unreachable: start the machine, or delete the database", n, d.Wanted.Name, id)
			}
			member.Leaving = true
			machines, problem := place.Members(s, d, q.Machines.Up)
			if problem != nil {
				return false, state.Invalid(problem.Code, "cannot move database %d (%s) off node %d: %s", n, d.Wanted.Name, id, problem.Text)
			}
			for _, other := range machines {
				s.AddMember(d, other)
			}
		}
		return true, nil
	})
}

// strands reports whether removing an unreachable machine would leave a database without any
// reachable replica.
func (q *Requests) strands(d *state.Database, id int) bool {
	has := d.RunsOn(id)
	return has != nil && has.Joined && !q.Machines.Up(id) &&
		!slices.ContainsFunc(d.Members, func(other *state.Member) bool { return other.Joined && q.Machines.Up(other.Machine) })
}

// CheckReplaceAfter validates a value for ReplaceAfter.
func CheckReplaceAfter(seconds int) *state.Problem {
	if seconds < 0 || seconds > 30*86400 {
		return state.Invalid("invalid_param", "replace_after: %d must be between 0 and %d", seconds, 30*86400)
	}
	return nil
}

// ReplaceAfter sets how many seconds a machine may be unreachable before its replicas are replaced
// on other machines. 0 means never.
func (q *Requests) ReplaceAfter(ctx context.Context, who string, seconds int) error {
	if problem := CheckReplaceAfter(seconds); problem != nil {
		return problem
	}
	_, err := q.Cluster.Load().Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		if s.Cluster.ReplaceAfter == seconds {
			return nil, nil
		}
		s.Cluster.ReplaceAfter = seconds
		return []system.Event{{Type: events.ClusterUpdated, Text: fmt.Sprintf("replace_after %d", seconds)}}, nil
	})
	return err
}
