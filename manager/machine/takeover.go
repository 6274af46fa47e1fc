package machine

import (
	"context"
	"time"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// The leading manager is the one on the machine of the system database's primary. If it crashes or
// hangs while that server keeps running, nothing would repair databases or send alerts. Another
// manager therefore moves the primary to its own machine.

const (
	// leaderlessFor is how long the leading manager may be silent. An upgrade takes less time.
	leaderlessFor   = 20 * time.Second
	takeoverTimeout = 10 * time.Second
)

// takeOver moves the system database's primary here if this manager is the successor.
func (m *monitor) takeOver() {
	c := m.cluster.Load()
	if c == nil {
		return
	}
	s := c.State()
	if !m.successor(s) || time.Since(c.AsOf()) > leaderlessFor { // Leading requires a majority.
		return
	}
	ctx, cancel := context.WithTimeout(m.ctx, takeoverTimeout)
	defer cancel()
	if leads, err := c.Leads(ctx); err != nil || leads { // The state will show the new leader soon.
		return
	}
	system, own := s.Databases[state.System], s.Machines[m.Machine()]
	at := system.MemberOn(m.Machine())
	if at == nil || at.Leaving {
		return
	}
	m.opt.Log.Warn("the leading manager is not responding; this manager is taking over", "machine", s.Leader)
	all, err := m.host.Operate(ctx, &host.Operation{Server: serverName(state.System, at),
		Commands: [][]any{{"FAILOVER", "TO", own.Address, own.Port(host.SystemPort), "TIMEOUT", takeoverTimeout.Milliseconds()}}})
	if err == nil && all[0].Error != "" {
		m.opt.Log.Warn("this manager cannot take over yet", "reason", all[0].Error)
	} else if err != nil {
		m.opt.Log.Warn("this manager cannot take over yet", "reason", err)
	}
}

// successor reports whether the leading manager has failed and this machine has the lowest ID of
// those that are up.
func (m *monitor) successor(s *state.State) bool {
	if s.Machines[s.Leader] == nil || m.peers.Away(s.Leader) < leaderlessFor {
		return false
	}
	for _, id := range s.MachineIDs() {
		if id != s.Leader && m.peers.Met(id) {
			return id == m.Machine()
		}
	}
	return false
}
