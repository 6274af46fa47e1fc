package machine

import (
	"context"
	"net/http"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Operator is what packages that have features need of a manager: see users.Cluster.
type Operator struct{ m *Manager }

// Operator returns it.
func (m *Manager) Operator() Operator { return Operator{m} }

// State returns what this machine knows of the cluster. Nobody changes it.
func (o Operator) State() *state.State { return o.m.State() }

// Change edits the state, and returns the new one when it is stored. edit may be called again, and returns no events if there is nothing to change.
func (o Operator) Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	return o.m.change(ctx, who, edit)
}

// Command has a member of a database run commands that change nothing, and returns their replies.
func (o Operator) Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error) {
	return o.m.command(ctx, s, d, at, 0, commands)
}

// Operate has a member of a database run commands that change it, with the term of the manager that leads, and returns their replies.
func (o Operator) Operate(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error) {
	return o.m.operate(ctx, s, d, at, commands...)
}

// Reachable returns the members of a database that answer, this machine's first, and those last that leave.
func (o Operator) Reachable(d *state.Database) (all []*state.Member) {
	for _, at := range d.AskedFirst() {
		switch {
		case !o.m.peers.Up(at.Machine):
		case at.Machine == o.m.Machine() && !at.Leaving:
			all = append([]*state.Member{at}, all...)
		default:
			all = append(all, at)
		}
	}
	return all
}

// SystemSocket returns the path of the socket of the system database's server on this machine.
func (o Operator) SystemSocket() string {
	member := o.State().Databases[state.System].MemberOn(o.m.Machine())
	if member == nil {
		return "" // the machine is leaving the cluster
	}
	return o.m.servers.Socket(state.ServerName(state.System, member))
}

// Told returns up to which revision of the state databases know their users, as the leading manager says; 0 if it doesn't answer.
func (o Operator) Told(ctx context.Context) int64 {
	s := o.m.State()
	if s.Leader == o.m.Machine() {
		return o.m.keeper.Reached(s)
	}
	r := &Report{}
	if o.m.peers.ask(ctx, s.Machines[s.Leader], http.MethodGet, o.m.peers.reportPath(false), nil, r) != nil {
		return 0
	}
	return r.Told
}

// Record writes an event into the log of the cluster. Nobody waits for that.
func (o Operator) Record(ctx context.Context, who string, e system.Event) {
	if o.m.ctx.Err() != nil {
		return
	}
	o.m.spawn(func() {
		if _, err := o.m.change(ctx, who, func(*state.State) ([]system.Event, error) { return []system.Event{e}, nil }); err != nil {
			o.Complain("cannot write an event to the cluster log", err)
		}
	})
}

// Complain writes into the log of this manager.
func (o Operator) Complain(text string, why error) { o.m.opt.Log.Warn(text, "reason", why) }

// Latest reads the state from the system database. If that fails, it returns the last known state.
// The machine must be in a cluster.
func (m *Manager) Latest(ctx context.Context) *state.State {
	c := m.cluster.Load()
	_ = c.Refresh(ctx) // a change reports the missing majority itself
	return c.State()
}
