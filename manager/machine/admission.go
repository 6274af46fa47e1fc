package machine

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/logins"
)

// rightsOf is for servers that start: see host/admission.go.
type rightsOf struct{ *Manager }

// started has a server serve clients when its users are as they should be.
func (m rightsOf) started(server string) {
	if m.ctx.Err() == nil {
		m.spawn(func() { m.host.Admit(m.ctx, server) })
	}
}

// settleRequest is what the leading manager is asked.
type settleRequest struct {
	Database int `json:"database"`
	Machine  int `json:"machine"` // that asks
}

// settle has the leading manager tell a database who may do what there.
func (m rightsOf) settle(ctx context.Context, database int) error {
	s, own := m.State(), m.Machine()
	if s == nil {
		return errors.New("this machine is not in a cluster yet")
	}
	q := &settleRequest{Database: database, Machine: own}
	if s.Leader == own {
		return m.settleHere(ctx, q)
	}
	err := m.peers.ask(ctx, s.Machines[s.Leader], http.MethodPost, "/settle", q, new(bool))
	if err != nil && strings.Contains(err.Error(), "404 page not found") { // an earlier release: it tells databases their users by itself, and says nothing
		return nil
	}
	return err
}

// settleHere is settle where the leading manager is.
func (m rightsOf) settleHere(ctx context.Context, q *settleRequest) error {
	if err := m.cluster.Load().Refresh(ctx); err != nil { // a majority confirms what is read
		return err
	}
	m.peers.meet(ctx, q.Machine)
	l := m.leader.Load()
	if l == nil {
		return control.ErrNotLeading
	}
	return l.Settle(ctx, q.Database)
}

// Freshen has this machine know who may do what now, if it may have missed that and the system database answers.
func (m *Manager) Freshen(ctx context.Context) {
	if c := m.cluster.Load(); c != nil {
		c.Freshen(ctx)
	}
}

// Audit returns the file that has what people and programs have done.
func (m *Manager) Audit() *audit.Log { return m.audit }

// watchLogins returns what writes there who was refused at databases.
func (m *Manager) watchLogins() *logins.Watcher {
	return &logins.Watcher{State: m.State, Machine: m.Machine, Servers: m.servers.Status,
		Ask: func(ctx context.Context, server string, commands ...[]any) (texts []string, err error) {
			all, err := m.host.Operate(ctx, &host.Operation{Server: server, Commands: commands})
			for _, one := range all {
				if one.Error != "" {
					return nil, errors.New(one.Error)
				}
				texts = append(texts, one.Text)
			}
			return texts, err
		},
		Write: func(l *logins.Line) {
			if err := m.audit.Note(l); err != nil {
				m.Operator().Complain("cannot write a database's ACL denials to audit.log", err)
			}
		}}
}

// serveSettle answers another manager whose server has started.
func (d door) serveSettle(w http.ResponseWriter, r *http.Request) {
	q := &settleRequest{}
	if err := json.NewDecoder(io.LimitReader(r.Body, maxMessage)).Decode(q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if err := rightsOf(d).settleHere(r.Context(), q); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	answer(w, true)
}
