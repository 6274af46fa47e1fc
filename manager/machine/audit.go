package machine

import (
	"context"
	"errors"

	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/logins"
)

// Audit returns the audit log.
func (m *Manager) Audit() *audit.Log { return m.audit }

// watchLogins returns a watcher that copies the databases' ACL denials to the audit log.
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
