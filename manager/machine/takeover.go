package machine

import (
	"context"
	"time"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// The manager beside the leader of the system database leads. If it dies, or hangs, while the servers on its machine go on, nobody would: no database would be
// repaired, and nobody told. So another manager has the database led from its own machine.

const (
	// leaderlessFor is for how long the leading manager may be away. One that is replaced by another release is back before.
	leaderlessFor = 20 * time.Second
	succeedsIn    = 10 * time.Second
)

// succeed has this machine lead the system database if the manager of the one that does is gone, and this is the first of the others.
func (m *monitor) succeed() {
	c := m.cluster.Load()
	if c == nil {
		return
	}
	s := c.State()
	if !m.successor(s) || time.Since(c.AsOf()) > leaderlessFor { // without a majority nobody can lead
		return
	}
	ctx, cancel := context.WithTimeout(m.ctx, succeedsIn)
	defer cancel()
	if leads, err := c.Leads(ctx); err != nil || leads { // then it is told as soon as it knows
		return
	}
	system, own := s.Databases[state.System], s.Machines[m.Machine()]
	at := system.MemberOn(m.Machine())
	if at == nil || at.Leaving {
		return
	}
	m.opt.Log.Warn("the leading manager is not responding; this manager is taking over", "machine", s.Leader)
	all, err := m.host.Operate(ctx, &host.Operation{Server: serverName(state.System, at),
		Commands: [][]any{{"FAILOVER", "TO", own.Address, own.Port(host.SystemPort), "TIMEOUT", succeedsIn.Milliseconds()}}})
	if err == nil && all[0].Error != "" {
		m.opt.Log.Warn("this manager cannot take over yet", "reason", all[0].Error)
	} else if err != nil {
		m.opt.Log.Warn("this manager cannot take over yet", "reason", err)
	}
}

// successor reports whether this manager is to take over.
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
