// Package controltest simulates the machines of a cluster in memory, for tests of code that queries
// them or operates their databases.
package controltest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// Machines is a fake control.Machines. All machines are initially up. Safe for concurrent use.
type Machines struct {
	// Answer returns a member's reply to a command. If it is nil, all commands fail.
	Answer func(d *state.Database, member *state.Member, command []any) (string, error)

	mu      sync.Mutex
	away    map[int]time.Duration
	reports map[int]*host.Report
	did     []string
}

// SetAway sets how long a machine has been unreachable. 0 marks it as up.
func (m *Machines) SetAway(machine int, since time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.away == nil {
		m.away = map[int]time.Duration{}
	}
	m.away[machine] = since
}

// SetReport sets a machine's report. The default report has this release's state format.
func (m *Machines) SetReport(r *host.Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reports == nil {
		m.reports = map[int]*host.Report{}
	}
	m.reports[r.Machine] = r
}

// Did returns the recorded restarts and modifying commands, such as "database-1-4: CLUSTER DRAIN
// a".
func (m *Machines) Did() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.did)
}

// Up reports whether a machine is reachable.
func (m *Machines) Up(machine int) bool { return m.Away(machine) == 0 }

// Met returns the same as Up.
func (m *Machines) Met(machine int) bool { return m.Up(machine) }

// Away returns what SetAway has set.
func (m *Machines) Away(machine int) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.away[machine]
}

// Last returns what SetReport has set.
func (m *Machines) Last(machine int) *host.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.reports[machine]; r != nil {
		return r
	}
	return &host.Report{Machine: machine, Format: state.Format, Dir: "/manager"}
}

// Look returns the reports of machines with the numbers 1 to 9 that are up.
func (m *Machines) Look(context.Context, bool) map[int]*host.Report {
	all := map[int]*host.Report{}
	for id := 1; id <= 9; id++ {
		if m.Up(id) {
			all[id] = m.Last(id)
		}
	}
	return all
}

// Taken returns "".
func (m *Machines) Taken(context.Context, []int, int) string { return "" }

// Reach returns "".
func (m *Machines) Reach(context.Context, int, string) string { return "" }

// Restart records the restart of a server.
func (m *Machines) Restart(_ context.Context, _ int, server string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.did = append(m.did, server+": restart")
	return nil
}

// Command returns the replies from Answer, and records the commands that carry a term.
func (m *Machines) Command(_ context.Context, _ *state.State, d *state.Database, member *state.Member, term int64, commands [][]any) (texts []string, err error) {
	server := state.ServerName(d.ID, member)
	if !m.Up(member.Machine) || m.Answer == nil {
		return nil, fmt.Errorf("%s doesn't answer", server)
	}
	for _, command := range commands {
		text, err := m.Answer(d, member, command)
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
		if term > 0 {
			line := fmt.Sprint(command)
			m.mu.Lock()
			m.did = append(m.did, server+": "+line[1:len(line)-1])
			m.mu.Unlock()
		}
	}
	return texts, nil
}
