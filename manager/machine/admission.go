package machine

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/host"
)

// admission keeps clients out of a starting server until its users are up to date, so that revoked
// credentials do not work again. See manager/host/admission.go.
type admission struct {
	*core
	host   *host.Host
	peers  *peers
	leader atomic.Pointer[control.Leader] // Nil until the machine is in a cluster.
}

// started admits clients to a server, in the background, once its users are up to date.
func (a *admission) started(server string) {
	if a.ctx.Err() == nil {
		a.spawn(func() { a.host.Admit(a.ctx, server) })
	}
}

// settleRequest asks the leading manager to update a database's users.
type settleRequest struct {
	Database int `json:"database"`
	Machine  int `json:"machine"` // The sender.
}

// settle asks the leading manager to update a database's users, and waits for it.
func (a *admission) settle(ctx context.Context, database int) error {
	s, own := a.State(), a.Machine()
	if s == nil {
		return errors.New("this machine is not in a cluster yet")
	}
	q := &settleRequest{Database: database, Machine: own}
	if s.Leader == own {
		return a.settleHere(ctx, q)
	}
	err := a.peers.ask(ctx, s.Machines[s.Leader], http.MethodPost, "/settle", q, new(bool))
	if err != nil && strings.Contains(err.Error(), "404 page not found") {
		// An older release updates the users without being asked.
		return nil
	}
	return err
}

// settleHere handles a settleRequest on the leading manager.
func (a *admission) settleHere(ctx context.Context, q *settleRequest) error {
	if err := a.cluster.Load().Refresh(ctx); err != nil { // A majority confirms this read.
		return err
	}
	a.peers.meet(ctx, q.Machine)
	l := a.leader.Load()
	if l == nil {
		return control.ErrNotLeading
	}
	return l.Settle(ctx, q.Database)
}
