package machine

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
)

// This file connects the manager to jobs: one-off processes such as backups and imports. The
// cluster's state lists each as an action (a long-running operation) and assigns it to a machine.
// Its log stays on that machine, so other managers fetch it from there.

// newJobs returns the runner for this machine's jobs.
func newJobs(c *core, set *servers.Set) *actions.Runner {
	return &actions.Runner{Cluster: c, Fresh: func() bool { return !c.AsOf().IsZero() }, Log: c.opt.Log, Host: actions.Host{
		Dir: c.opt.Dir, Program: set.Program(),
		Socket: func(database int) string {
			d := c.State().Databases[database]
			if d == nil || d.RunsOn(c.Machine()) == nil {
				return ""
			}
			return set.Socket(serverName(d.ID, d.RunsOn(c.Machine())))
		},
	}}
}

// readJobLog reads the end of an action's log from the machine that ran it.
func (m *Manager) readJobLog(ctx context.Context, id string) (string, error) {
	s := m.State()
	a := s.Actions[id]
	switch {
	case a == nil:
		return "", &state.Problem{Code: "action_not_found", Text: "the action does not exist or has expired", Missing: true}
	case a.Job == nil && a.Kind != state.RecoverDatabase:
		return "", &state.Problem{Code: "no_log", Text: "this action is not a job and has no log of its own: see the cluster log", Missing: true}
	case a.Machine == m.Machine():
		return m.logs.jobLog(a)
	}
	text := ""
	err := m.peers.ask(ctx, s.Machines[a.Machine], http.MethodGet, "/joblog?id="+url.QueryEscape(id), nil, &text)
	if err != nil {
		err = &state.Problem{Code: "node_away", Text: fmt.Sprintf("cannot read the log from node %d: %v", a.Machine, err), Busy: true}
	}
	return text, err
}
