package alerts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file lets API clients read and configure alerts. Reads normally return the alerts that the
// Watcher (watch.go) has stored in the cluster's state. The Watcher ends an alert only after its
// cause has been absent for a while. Until then, the list of active alerts marks it as
// "recovering".

// Routes returns the alert routes of Redis Enterprise, plus one that lists the active alerts and
// one that tests delivery.
func Routes(c Cluster, from Source) []*route.Route {
	a := &handlers{c, from}
	return []*route.Route{
		{Pattern: "GET /v1/cluster/alerts", Right: access.ViewAlerts, Run: a.of(health.OfCluster)},
		{Pattern: "GET /v1/cluster/alerts/{alert}", Right: access.ViewAlerts, Run: a.of(health.OfCluster)},
		{Pattern: "GET /v1/nodes/alerts", Right: access.ViewAlerts, Run: a.all(health.OfMachine)},
		{Pattern: "GET /v1/nodes/alerts/{uid}", Right: access.ViewAlerts, Run: a.of(health.OfMachine)},
		{Pattern: "GET /v1/nodes/alerts/{uid}/{alert}", Right: access.ViewAlerts, Run: a.of(health.OfMachine)},
		{Pattern: "GET /v1/bdbs/alerts", Right: access.ViewAlerts, Run: a.all(health.OfDatabase)},
		{Pattern: "GET /v1/bdbs/alerts/{uid}", Right: access.ViewAlerts, Run: a.of(health.OfDatabase)},
		{Pattern: "GET /v1/bdbs/alerts/{uid}/{alert}", Right: access.ViewAlerts, Run: a.of(health.OfDatabase)},
		{Pattern: "POST /v1/bdbs/alerts/{uid}", Right: access.UpdateAlerts, Tries: true, Run: a.set},
		{Pattern: "GET /v4/cluster/alerts", Right: access.ViewAlerts, Run: a.active},
		{Pattern: "POST /v1/cluster/alerts/test", Right: access.UpdateCluster, Run: func(r *route.Request) (any, error) { return test(r) }},
	}
}

type handlers struct {
	cluster Cluster
	from    Source
}

// known returns the stored alerts. With the query parameter ignore_settings, it evaluates all
// alerts now, including disabled ones.
func (a *handlers) known(ctx context.Context, r *route.Request) (map[string]*Alert, health.Settings) {
	settings := Of(r.State)
	if ignore, _ := strconv.ParseBool(r.URL.Query().Get("ignore_settings")); !ignore {
		return Stored(r.State), settings
	}
	c := Known(ctx, a.from, r.State, a.from.Survey(ctx))
	c.Settings = health.Always(settings)
	now := raised(c)
	for name, was := range Stored(r.State) {
		if now[name] == nil {
			gone := *was
			gone.On = was.Type().Once && was.On
			now[name] = &gone
		} else if was.On {
			now[name].Since = was.Since
		}
	}
	return now, settings
}

// of returns the handler for one or all alerts of the cluster, a machine or a database.
func (a *handlers) of(scope health.Scope) func(*route.Request) (any, error) {
	return func(r *route.Request) (any, error) {
		id := 0
		var err error
		switch scope {
		case health.OfDatabase:
			d, missing := r.Database()
			if missing != nil {
				return nil, missing
			}
			id = d.ID
		case health.OfMachine:
			if id, err = r.Number("uid"); err == nil && r.State.Machines[id] == nil {
				err = &state.Problem{Code: "node_not_found", Text: fmt.Sprintf("node %d does not exist", id), Missing: true}
			}
		}
		if err != nil {
			return nil, err
		}
		known, settings := a.known(r.Context(), r)
		all := described(r.State, scope, id, known, settings)
		name := r.PathValue("alert")
		if name == "" {
			return all, nil
		}
		if all[name] == nil {
			return nil, &state.Problem{Code: "alert_not_found", Text: fmt.Sprintf("unknown alert %.60q", name), Missing: true}
		}
		return all[name], nil
	}
}

// all returns the handler for the alerts of all machines or all databases, keyed by ID.
func (a *handlers) all(scope health.Scope) func(*route.Request) (any, error) {
	return func(r *route.Request) (any, error) {
		known, settings := a.known(r.Context(), r)
		ids, all := r.State.MachineIDs(), map[string]any{}
		if scope == health.OfDatabase {
			ids = r.State.DatabaseIDs()
		}
		for _, id := range ids {
			all[strconv.Itoa(id)] = described(r.State, scope, id, known, settings)
		}
		return all, nil
	}
}

// described formats the alerts of an object as Redis Enterprise does.
func described(s *state.State, scope health.Scope, id int, known map[string]*Alert, settings health.Settings) map[string]any {
	all := map[string]any{}
	for _, t := range health.Alerts {
		if t.Scope != scope {
			continue
		}
		database := 0
		if scope == health.OfDatabase {
			database = id
		}
		threshold, on := settings(t, database)
		now := known[fieldOf(t.Name, id)]
		for _, one := range known { // for joins and removals of machines, show the latest
			if t.Once && one.Name == t.Name && (now == nil || one.Since.After(now.Since)) {
				now = one
			}
		}
		if now == nil {
			now = &Alert{Name: t.Name, Since: s.Cluster.Created}
		}
		severity, at := "INFO", now.Since
		if now.On {
			severity = strings.ToUpper(string(now.Level))
		}
		if at.IsZero() {
			at = time.Now() // the alert is not stored, so its start is unknown
		}
		value := map[string]any{"state": now.On}
		one := map[string]any{"enabled": on, "state": now.On, "severity": severity, "change_time": at.UTC().Format("2006-01-02T15:04:05Z"), "change_value": value}
		if t.Units != "" {
			value[t.Measured] = round(now.Value)
			if scope == health.OfDatabase {
				one["threshold"], value["threshold"] = number(threshold), number(threshold)
			} else {
				value["global_threshold"] = number(threshold)
			}
		}
		if now.Text != "" {
			one["description"] = now.Text
		}
		all[t.Name] = one
	}
	return all
}

// set updates the alert settings of a database.
func (a *handlers) set(r *route.Request) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	s := r.State.Clone()
	if _, err = updateSettings(s, d.ID, r.Body); err == nil && !r.Try {
		s, err = a.cluster.Change(r.Context(), r.Who.Name, func(s *state.State) ([]system.Event, error) {
			if s.Databases[d.ID] == nil {
				return nil, &state.Problem{Code: "db_not_found", Text: fmt.Sprintf("database %d does not exist", d.ID), Missing: true}
			}
			text, err := updateSettings(s, d.ID, r.Body)
			if err != nil || text == "" {
				return nil, err
			}
			return []system.Event{{Type: events.DatabaseAlertSettings, Database: d.ID, Text: d.Wanted.Name + ": " + text}}, nil
		})
	}
	if err != nil {
		return nil, err
	}
	return described(s, health.OfDatabase, d.ID, Stored(s), Of(s)), nil
}

// active answers GET /v4/cluster/alerts.
func (a *handlers) active(r *route.Request) (any, error) {
	all := list(r.State)
	if lines := all["alerts"].([]Line); slices.ContainsFunc(lines, canRecover) {
		markRecovering(lines, Known(r.Context(), a.from, r.State, a.from.Survey(r.Context())), r.Who.SeesAll())
	}
	return all, nil
}

// canRecover reports whether an alert stays active for a while after its cause has ended.
func canRecover(l Line) bool {
	t := health.AlertNamed(l.Name)
	return t != nil && !t.Once
}

// markRecovering marks the alerts whose cause has ended, and removes their advice. A cause that
// cannot be observed, because metrics are missing or c lacks some databases, has not ended.
func markRecovering(lines []Line, c *health.Cluster, allDatabases bool) {
	held := raised(c)
	measured := !slices.ContainsFunc(c.Machines, func(m health.Machine) bool { return m.Away > 0 || m.Now == nil })
	for i, l := range lines {
		observable := slices.Contains(outageAlerts, l.Name) || measured && (allDatabases || l.Database != 0)
		if canRecover(l) && observable && held[fieldOf(l.Name, cmp.Or(l.Database, l.Machine))] == nil {
			lines[i].Recovering, lines[i].Action = true, ""
		}
	}
}

// list returns the active alerts for the objects visible in s, the most severe first, and the
// status of the delivery channels.
func list(s *state.State) map[string]any {
	all := []Line{}
	for _, a := range sorted(Stored(s)) {
		if a.On && exists(s, a) {
			all = append(all, a.line())
		}
	}
	return map[string]any{"alerts": all, "ways": ways(s), "problems": append([]string{}, undelivered(s)...)}
}

// Active returns the active alerts for the objects visible in s, formatted for the health report.
func Active(s *state.State) []any {
	all := []any{}
	for _, a := range sorted(Stored(s)) {
		if !a.On || !exists(s, a) {
			continue
		}
		one := map[string]any{"name": a.Name, "active_since": a.Since, "severity": strings.ToUpper(string(a.Level)), "description": a.Text}
		if a.Type().Units != "" {
			one["threshold"] = number(a.Limit)
		}
		if id := databaseOf(a); id != 0 {
			one["bdb_uid"] = id
		} else if id := machineOf(a); id != 0 {
			one["node_uid"] = strconv.Itoa(id)
		}
		all = append(all, one)
	}
	return all
}

// ways describes each configured delivery channel in a sentence.
func ways(s *state.State) []string {
	o, all := SenderOf(s), []string{}
	if o.mails() {
		n := 0
		for _, u := range s.Cluster.UserList() {
			if !u.Mail.Off && strings.Contains(u.Email, "@") && (u.Mail.Cluster || len(u.Mail.Databases) > 0) {
				n++
			}
		}
		all = append(all, fmt.Sprintf("Alerts are mailed to %d users through %s.", n, o.Host))
	}
	if o.Webhook != "" {
		all = append(all, "Alerts are posted to the webhook "+o.maskedWebhook()+".")
	}
	if len(all) == 0 {
		all = append(all, "Alerts are not sent: no mail server or webhook is configured.")
	}
	return all
}
