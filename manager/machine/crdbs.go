package machine

import (
	"context"
	"crypto/tls"

	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// What package crdb needs of a manager. Another cluster knows a user's password and no certificate, as a machine that joins: so it has the same proof (join.go).

// ProofPath is the route by which another cluster learns the authorities of this one.
const ProofPath = "/v1/cluster/proof"

// Identify answers a message of a cluster that wants to know whether this is the one that has a user.
func (m *Manager) Identify(remote string, secure *tls.ConnectionState, body []byte) (any, error) {
	return m.judge(remote, secure, body, func(s *state.State, _ *state.User, _ *state.Login, _ *joinMessage) (joinMessage, error) {
		return joinMessage{Trusted: trust.Trusted(&s.Cluster)}, nil
	})
}

// Authorities returns those of the cluster at HOST:PORT, in PEM, after that has proved that it knows a user's password.
func (Operator) Authorities(ctx context.Context, address, user, password string) (string, error) {
	answer, err := prove(ctx, address, ProofPath, user, password, joinMessage{})
	if err != nil {
		return "", err
	}
	return answer.Trusted, nil
}

// ChangeDatabase stores that something else is wanted of a database: see package requests.
func (o Operator) ChangeDatabase(ctx context.Context, who string, id int, try bool, edit func(*state.Wanted) error, also ...requests.Also) (*state.Database, error) {
	return o.m.ChangeDatabase(ctx, who, id, try, edit, also...)
}

// DeleteDatabase stores that a database isn't wanted any more: see package requests.
func (o Operator) DeleteDatabase(ctx context.Context, who string, id int) (*state.Database, error) {
	return o.m.DeleteDatabase(ctx, who, id)
}
