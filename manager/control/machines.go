package control

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file has the tasks (reconciliation loops) with which the leading manager keeps the cluster's
// stored state in line with its machines: which are down, their addresses and resources, the state
// format that they support, and which have finished leaving. A "member" is one server process of a
// database. The system database, which stores the state, has one on every machine.

// Machines is this manager's client for the managers of all machines. Its cached information about
// a reachable machine is at most a few seconds old.
type Machines interface {
	// Up reports whether a machine has responded recently or has not been queried yet.
	Up(machine int) bool
	// Met reports whether a machine is up and has responded since this manager started.
	Met(machine int) bool
	// Away returns how long a machine has been unreachable.
	Away(machine int) time.Duration
	// Last returns a machine's latest report, or nil.
	Last(machine int) *host.Report
	// Look requests a report from every machine, optionally with metrics. Unreachable machines have
	// none.
	Look(ctx context.Context, figures bool) map[int]*host.Report
	// Taken describes on which machine a port is unavailable and why, or returns "" if it is free
	// on all. It also checks the corresponding port for connections between members.
	Taken(ctx context.Context, machines []int, port int) string
	// Restart restarts a server on a machine.
	Restart(ctx context.Context, machine int, server string) error
	// Command runs commands on a member and returns the replies. term is the leading manager's term
	// for modifying commands, and 0 for read-only ones.
	Command(ctx context.Context, s *state.State, d *state.Database, member *state.Member, term int64, commands [][]any) ([]string, error)
}

// NoteAbsent returns the task that logs when a machine becomes unreachable or returns. It also
// records this in the state, so that a new leading manager does not repeat the event.
func NoteAbsent(c Cluster, m Machines) Task {
	return Task{
		Name: "record machine failures and returns",
		Of:   (*state.State).MachineIDs,
		Due: func(s *state.State, id int) bool {
			noted := !s.Machines[id].Absent.IsZero()
			return !noted && !m.Up(id) || noted && m.Met(id)
		},
		Step: func(ctx context.Context, _ *state.State, id int) error {
			away, since := !m.Up(id), time.Now().Add(-m.Away(id)).UTC().Truncate(time.Second)
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				now := s.Machines[id]
				if now == nil || away == !now.Absent.IsZero() {
					return nil, nil
				}
				if away {
					now.Absent = since
					return []system.Event{{Type: events.MachineFailed, Machine: id, Text: "the machine is unreachable: it has not responded since " + since.Format(time.DateTime)}}, nil
				}
				long := time.Since(now.Absent).Round(time.Second)
				now.Absent = time.Time{}
				return []system.Event{{Type: events.MachineReturned, Machine: id, Text: fmt.Sprintf("the machine is reachable again after %s", long)}}, nil
			})
			return err
		},
	}
}

// RaiseFormat returns the task that upgrades the state to the highest format that all managers
// support, once all are reachable. See state/level.go.
func RaiseFormat(c Cluster, m Machines) Task {
	known := func(id int) int {
		if !m.Met(id) {
			return 0
		}
		return max(m.Last(id).Format, state.FirstFormat)
	}
	return Task{
		Name: "upgrade the state format",
		Due:  func(s *state.State, _ int) bool { return s.Rise(known) != s.Format },
		Step: func(ctx context.Context, _ *state.State, _ int) error {
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				level := s.Rise(known)
				if level == s.Format {
					return nil, nil
				}
				s.Format = level
				return []system.Event{{Type: events.ClusterUpdated, Text: fmt.Sprintf("the cluster state was upgraded to format %d, which all managers support: earlier releases can no longer rejoin", level)}}, nil
			})
			return err
		},
	}
}

// StoreAddresses returns the task that stores the changed machine addresses reported by moved.
func StoreAddresses(c Cluster, moved func() map[int]string) Task {
	return Task{
		Name: "record machine addresses",
		Due:  func(*state.State, int) bool { return len(moved()) > 0 },
		Step: func(ctx context.Context, _ *state.State, _ int) error {
			_, err := c.Change(ctx, "", func(s *state.State) (happened []system.Event, err error) {
				for id, address := range moved() {
					if at := s.Machines[id]; at != nil && at.Address != address {
						at.Address = address
						happened = append(happened, system.Event{Type: events.MachineMoved, Machine: id, Text: address})
					}
				}
				return happened, nil
			})
			return err
		},
	}
}

// StoreSizes returns the task that updates a machine's memory and core count in the state when its
// manager reports different values.
func StoreSizes(c Cluster, m Machines) Task {
	differs := func(s *state.State, id int) *host.Report {
		at, r := s.Machines[id], m.Last(id)
		if at == nil || r == nil || r.Memory <= 0 || r.Memory == at.Memory && r.Cores == at.Cores {
			return nil
		}
		return r
	}
	return Task{
		Name: "record machine resources",
		Of:   (*state.State).MachineIDs,
		Due:  func(s *state.State, id int) bool { return differs(s, id) != nil },
		Step: func(ctx context.Context, _ *state.State, id int) error {
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				r := differs(s, id)
				if r == nil {
					return nil, nil
				}
				at := s.Machines[id]
				text := fmt.Sprintf("%s of memory and %d cores, was %s and %d", bytesize.Text(r.Memory), r.Cores, bytesize.Text(at.Memory), at.Cores)
				at.Memory, at.Cores = r.Memory, r.Cores
				return []system.Event{{Type: events.MachineResized, Machine: id, Text: text}}, nil
			})
			return err
		},
	}
}

// ForgetMachines returns the task that removes leaving machines once they host no database members.
func ForgetMachines(c Cluster) Task {
	due := func(s *state.State, id int) bool {
		at := s.Machines[id]
		if at == nil || !at.Leaving {
			return false
		}
		for n, d := range s.Databases {
			if n != state.System && d.MemberOn(id) != nil {
				return false
			}
		}
		member := s.Databases[state.System].MemberOn(id)
		return member == nil || !member.Leaving
	}
	return Task{
		Name: "remove a machine",
		Of:   (*state.State).MachineIDs,
		Due:  due,
		Step: func(ctx context.Context, _ *state.State, id int) error {
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				if !due(s, id) {
					return nil, nil
				}
				// The machine's member of the system database is the last to leave.
				if member := s.Databases[state.System].MemberOn(id); member != nil {
					member.Leaving = true
					return []system.Event{{Type: events.MachineLeaves, Machine: id}}, nil
				}
				delete(s.Machines, id)
				return []system.Event{{Type: events.MachineRemoved, Machine: id}}, nil
			})
			return err
		},
	}
}
