// Package logs serves event logs and server logs: the cluster's events, the slow commands of a
// database, and the output of its servers. Any machine answers for all.
package logs

import (
	"context"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Cluster is what this package needs of a manager.
type Cluster interface {
	// Change edits the state, and returns the new one when it is stored.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
	// Events returns up to most events between since and until, newest first.
	Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error)
	// LastKnownEvents returns the newest events that this manager has read. It needs no majority.
	LastKnownEvents() []system.Event
	// ServerLog returns the end of a member's server log, limited to most bytes.
	ServerLog(ctx context.Context, d *state.Database, at *state.Member, most int) (string, error)
	// SlowCommands returns the newest entries of a member's slow log, and ForgetSlow resets that
	// log.
	SlowCommands(ctx context.Context, d *state.Database, at *state.Member, most int) ([]Slow, error)
	ForgetSlow(ctx context.Context, d *state.Database, at *state.Member) error
}

// Routes returns the API routes for the event log, server logs and slow logs.
func Routes(c Cluster) []*route.Route {
	a := handlers{c}
	return []*route.Route{
		{Pattern: "GET /v1/logs", Right: access.ViewLog, Run: a.events},
		{Pattern: "GET /v1/bdbs/{uid}/logs", Right: access.ViewDebugging, Run: a.servers},
		{Pattern: "GET /v1/bdbs/{uid}/slowlog", Right: access.ViewDebugging, Run: a.slow},
		{Pattern: "DELETE /v1/bdbs/{uid}/slowlog", Right: access.UpdateDatabase, Run: a.resetSlow},
	}
}

type handlers struct{ Cluster }
