package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/system"
)

// Events are stored in the system database, where every machine can read them. Only the manager
// that made a change also writes them to its process log, so aggregated logs contain each event
// once.

// complete fills in the time and origin of events, and the text and default severity of their
// types.
func complete(all []system.Event, who, from string) {
	for i := range all {
		e := &all[i]
		t, _ := events.Of(e.Type)
		e.Time, e.Who, e.From, e.Text = time.Now().UTC(), who, from, t.Say(e.Text)
		e.Severity = cmp.Or(e.Severity, string(t.Severity))
	}
}

// note writes committed events to this manager's log and to the request's audit record.
func (c *Cluster) note(ctx context.Context, all []system.Event) {
	for _, e := range all {
		audit.Of(ctx).Add(audit.Change{Type: e.Type, Database: e.Database, Machine: e.Machine, Text: e.Text})
		about := []any{"event", e.Type}
		if e.Who != "" {
			about = append(about, "who", e.Who)
		}
		if e.From != "" {
			about = append(about, "from", e.From)
		}
		if e.Database != 0 {
			about = append(about, "database", e.Database)
		}
		if e.Machine != 0 {
			about = append(about, "machine", e.Machine)
		}
		c.Log.Log(level(e.Severity), events.Line(cmp.Or(e.Text, e.Type)), about...)
	}
}

func level(severity string) hclog.Level {
	switch events.Severity(severity) {
	case events.Debug:
		return hclog.Debug
	case events.Warning:
		return hclog.Warn
	case events.Error, events.Critical:
		return hclog.Error
	}
	return hclog.Info
}
