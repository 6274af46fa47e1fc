package host

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Users can lose their permissions while a database's only machine is down. After a restart, the
// server would accept them until the leading manager updated its ACL. A starting server therefore
// holds back clients (quorate-await-operator) until the local manager sends CLIENT OPERATOR-READY.
// The manager does so once the leading manager has sent the database its users, from a state that a
// majority has confirmed since the start.
//
// Members of replicated databases wait too, because all their machines may have been down. This
// normally costs only one request to the leading manager.

// admissionTimeout is how long a server waits before it admits clients anyway. A revoked user may
// then get in, but the alternative is an outage for all users while the managers have no majority.
// Running databases also keep serving in that case. Machines that restart together after a power
// failure form a majority within seconds.
const admissionTimeout = 10 * time.Second

// awaitDirective is supported by servers since release 0.6.0.
const awaitDirective = "quorate-await-operator"

// Minimum delays between attempts to connect to a starting server, and to get its users updated.
const (
	minDialDelay     = 5 * time.Millisecond
	settleRetryDelay = 50 * time.Millisecond
)

// Admit gets the users of a newly started server updated, and then tells it to accept clients. It
// gives up when ctx ends or the server has stopped waiting.
func (h *Host) Admit(ctx context.Context, name string) {
	var database, member int
	if n, _ := fmt.Sscanf(name, "database-%d-%d", &database, &member); n != 2 || name != state.ServerName(database, &state.Member{ID: member}) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	socket := h.Servers.Socket(name)
	for began := time.Now(); ; { // dial directly, because go-redis backs off for too long
		c, err := net.Dial("unix", socket)
		if err == nil {
			_ = c.Close() // only a probe
			break
		}
		// Back off, because the server may never start.
		if !retry.Sleep(ctx, max(minDialDelay, min(time.Since(began)/20, time.Second))) {
			return
		}
	}
	c := system.Dial(socket)
	defer c.Close()
	has, err := c.ConfigGet(ctx, awaitDirective).Result()
	if err != nil || has[awaitDirective] == "" || has[awaitDirective] == "0" {
		return // a server or configuration from an earlier release does not wait
	}
	ctx, cancel = context.WithTimeout(ctx, admissionTimeout)
	defer cancel()
	for {
		if err = h.Settle(ctx, database); err == nil {
			err = c.Do(ctx, "CLIENT", "OPERATOR-READY").Err()
		}
		if err == nil {
			return
		}
		if !retry.Sleep(ctx, settleRetryDelay) {
			h.Log.Warn("a server is accepting clients with its last known users, some of whom may have lost permissions while this machine was offline", "server", name, "reason", err)
			return
		}
	}
}

// startTimeout is how long a starting server may take to open its Unix socket.
const startTimeout = 10 * time.Minute
