package machine

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// A Manager runs one machine of a cluster, and consists of unexported parts for membership, logins,
// recovery and more. This file exports their operations, mainly for the REST API. Users, Accounts,
// Jobs and Recoverer only group them for importers. They hold no logic, and this package does not
// use them.

// Operator returns the access that feature packages have to the cluster. A nil Manager returns an
// unusable Operator, which is enough to list the routes of the REST API.
func (m *Manager) Operator() Operator {
	if m == nil {
		return Operator{}
	}
	return m.operator
}

// Create starts creating a cluster that consists of this machine and has one administrator.
// Progress reports the outcome.
func (m *Manager) Create(name, user, password string, p Place) *state.Problem {
	return m.membership.Create(name, user, password, p)
}

// Join starts joining a cluster through the first of nodes that admits this machine. Progress
// reports the outcome.
func (m *Manager) Join(nodes []string, user, password string, p Place) *state.Problem {
	return m.membership.Join(nodes, user, password, p)
}

// Progress returns the status of creating, joining or recovering a cluster.
func (m *Manager) Progress() Progress {
	return m.membership.Progress()
}

// Admit answers a handshake message from a joining machine.
func (m *Manager) Admit(ctx context.Context, remote string, secure *tls.ConnectionState, body []byte) (any, error) {
	return m.joinServer.Admit(ctx, remote, secure, body)
}

// Identify answers a handshake message from another cluster that wants this cluster's CAs.
func (m *Manager) Identify(remote string, secure *tls.ConnectionState, body []byte) (any, error) {
	return m.joinServer.Identify(remote, secure, body)
}

// Users groups the operations on users who log in to the managers.
type Users struct{ *Manager }

// Login reports whether password is valid for u, who connects from remote. An error means that the
// password was not checked.
func (m Users) Login(s *state.State, u *state.User, password, remote string) (bool, error) {
	return m.auth.Login(s, u, password, remote)
}

// PasswordExpired reports whether the password that u logged in with must be changed.
func (m Users) PasswordExpired(s *state.State, u *state.User, password string) bool {
	return m.auth.PasswordExpired(s, u, password)
}

// LockedOut records a lockout in the cluster log, in the background.
func (m Users) LockedOut(attempt trust.Attempt, until time.Time) {
	m.auth.LockedOut(attempt, until)
}

// Unlock lifts all lockouts of a user. If LDAP is configured, it accepts any name, because it
// cannot tell which names the directory has.
func (m Users) Unlock(ctx context.Context, who, user string) error {
	return m.auth.Unlock(ctx, who, user)
}

// SetLockout changes the lockout policy.
func (m Users) SetLockout(ctx context.Context, who string, edit func(*state.Lockout)) error {
	return m.auth.SetLockout(ctx, who, edit)
}

// Accounts groups the operations on database users that came with an adopted server.
type Accounts struct{ *Manager }

// List returns these users for a database. It omits the default user.
func (m Accounts) List(ctx context.Context, id int) ([]Account, error) {
	return m.databaseUsers.List(ctx, id)
}

// SetPassword replaces all passwords of a user. As in Redis, open connections stay open.
func (m Accounts) SetPassword(ctx context.Context, who string, id int, name, password string) error {
	return m.databaseUsers.SetPassword(ctx, who, id, name, password)
}

// Remove deletes a user and closes the user's connections.
func (m Accounts) Remove(ctx context.Context, who string, id int, name string) error {
	return m.databaseUsers.Remove(ctx, who, id, name)
}

// Recoverer groups the operations that recover from the permanent loss of a majority.
type Recoverer struct{ *Manager }

// Plan returns what a recovery would do now. It changes nothing.
func (m Recoverer) Plan(ctx context.Context) (*RecoveryPlan, error) {
	return m.recovery.Plan(ctx)
}

// Recover makes the cluster and its databases continue without the lost machines. It returns the
// plan once the recovery has started.
func (m Recoverer) Recover(ctx context.Context, who string) (*RecoveryPlan, error) {
	return m.recovery.Recover(ctx, who)
}

// Jobs groups the operations on jobs, which are processes that run once on some machine.
type Jobs struct{ *Manager }

// Begin schedules a job.
func (m Jobs) Begin(ctx context.Context, r actions.Request) (*state.Action, error) {
	return actions.Begin(ctx, &m.core, r, m.peers.Up)
}

// Cancel cancels a job.
func (m Jobs) Cancel(ctx context.Context, who, id string) (*state.Action, error) {
	return actions.Cancel(ctx, &m.core, who, id)
}

// ReadLog returns the end of the output of an action's process.
func (m Jobs) ReadLog(ctx context.Context, id string) (string, error) {
	return m.readJobLog(ctx, id)
}
