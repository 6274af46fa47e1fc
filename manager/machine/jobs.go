package machine

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Jobs are the processes that run once, on whatever machine of the cluster.
type Jobs struct{ *Manager }

// Change edits the state.
func (m Jobs) Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	return m.change(ctx, who, edit)
}

// newJobs returns who has those of this machine run.
func newJobs(m *Manager) *actions.Runner {
	return &actions.Runner{Cluster: Jobs{m}, Fresh: func() bool { return !m.AsOf().IsZero() }, Log: m.opt.Log, Host: actions.Host{
		Dir: m.opt.Dir, Program: m.servers.Program(),
		Socket: func(database int) string {
			d := m.State().Databases[database]
			if d == nil || d.RunsOn(m.Machine()) == nil {
				return ""
			}
			return m.servers.Socket(serverName(d.ID, d.RunsOn(m.Machine())))
		},
	}}
}

// Begin has a job run.
func (m Jobs) Begin(ctx context.Context, r actions.Request) (*state.Action, error) {
	return actions.Begin(ctx, m, r, m.peers.Up)
}

// Cancel calls a job off.
func (m Jobs) Cancel(ctx context.Context, who, id string) (*state.Action, error) {
	return actions.Cancel(ctx, m, who, id)
}

// shownLog is how much of a job's log is shown, in bytes.
const shownLog = 256 << 10

// ReadLog returns the end of what the process of an action has said.
func (m Jobs) ReadLog(ctx context.Context, id string) (string, error) {
	s := m.State()
	a := s.Actions[id]
	switch {
	case a == nil:
		return "", &state.Problem{Code: "action_not_found", Text: "the action does not exist or has expired", Missing: true}
	case a.Job == nil && a.Kind != state.RecoverDatabase:
		return "", &state.Problem{Code: "no_log", Text: "this action is not a job and has no log of its own: see the cluster log", Missing: true}
	case a.Machine == m.Machine():
		return m.readLogHere(a)
	}
	text := ""
	err := m.peers.ask(ctx, s.Machines[a.Machine], http.MethodGet, "/joblog?id="+url.QueryEscape(id), nil, &text)
	if err != nil {
		err = &state.Problem{Code: "node_away", Text: fmt.Sprintf("cannot read the log from node %d: %v", a.Machine, err), Busy: true}
	}
	return text, err
}

func (m *Manager) readLogHere(a *state.Action) (string, error) {
	if a.Job != nil {
		b, err := m.jobs.ReadLog(a.ID, shownLog)
		return string(b), err
	}
	d := m.State().Databases[a.Databases[0]]
	if d == nil || d.MemberOn(m.Machine()) == nil {
		return "", nil // it went with the database
	}
	b, err := m.servers.ReadRecoveryLog(serverName(d.ID, d.MemberOn(m.Machine())), shownLog)
	return string(b), err
}

// serveJobLog is readLogHere for another manager.
func (d door) serveJobLog(w http.ResponseWriter, r *http.Request) {
	a := d.State().Actions[r.URL.Query().Get("id")]
	if a == nil {
		http.Error(w, "this machine does not know the action yet", http.StatusServiceUnavailable)
		return
	}
	text, err := d.readLogHere(a)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	answer(w, text)
}
