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

// While a machine is away users can lose their rights in a database that only this machine has. Its server would let them in when it starts, until the
// leading manager has corrected it. So it waits for a word of this manager (quorate-await-operator), who says it when the leading one has told the
// database its users, by a state that a majority of the managers has confirmed since.
//
// Members of replicated databases wait, too: all of their machines may have been away. It takes them no longer than to ask the leading manager.

// waitsFor is how long a server waits at the most. Without a majority of managers databases go on, as they do when they run: somebody who has lost his
// rights may get in then, but a database would be away for all its users as long as other machines are. A majority that comes back after a power failure
// at the same time as this machine is there within some seconds.
const waitsFor = 10 * time.Second

// awaitDirective is known by servers from release 0.6.0 on.
const awaitDirective = "quorate-await-operator"

// Least times between two attempts to reach a server that starts, and to have the leading manager tell it its users.
const (
	startsIn  = 5 * time.Millisecond
	asksAgain = 50 * time.Millisecond
)

// Admit has a server that has just started serve clients when its users are as they should be. It returns when that is so, with ctx, or when the server
// doesn't wait any more.
func (h *Host) Admit(ctx context.Context, name string) {
	var database, member int
	if n, _ := fmt.Sscanf(name, "database-%d-%d", &database, &member); n != 2 || name != state.ServerName(database, &state.Member{ID: member}) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startsWithin)
	defer cancel()
	socket := h.Servers.Socket(name)
	for began := time.Now(); ; { // without the client, which makes long pauses when nobody listens
		c, err := net.Dial("unix", socket)
		if err == nil {
			_ = c.Close() // it was only to see whether that works
			break
		}
		if !retry.Sleep(ctx, max(startsIn, min(time.Since(began)/20, time.Second))) { // some never start
			return
		}
	}
	c := system.Dial(socket)
	defer c.Close()
	has, err := c.ConfigGet(ctx, awaitDirective).Result()
	if err != nil || has[awaitDirective] == "" || has[awaitDirective] == "0" {
		return // of an earlier release, or started by one
	}
	ctx, cancel = context.WithTimeout(ctx, waitsFor)
	defer cancel()
	for {
		if err = h.Settle(ctx, database); err == nil {
			err = c.Do(ctx, "CLIENT", "OPERATOR-READY").Err()
		}
		if err == nil {
			return
		}
		if !retry.Sleep(ctx, asksAgain) {
			h.Log.Warn("a server is accepting clients with its last known users, some of whom may have lost permissions while this machine was offline", "server", name, "reason", err)
			return
		}
	}
}

// startsWithin is how long a server may take until its operator can connect.
const startsWithin = 10 * time.Minute
