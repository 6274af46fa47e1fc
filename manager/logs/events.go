package logs

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file serves the cluster's event log, which records configuration changes, failures and
// alerts. The log is replicated, so reading it needs a majority of the machines. During an outage,
// a client can pass last_known to get the events that this manager has cached.

// maxEvents limits the events in one response.
const maxEvents = 10_000

// page selects events. limit and offset count from the newest event, regardless of the response's
// order.
type page struct {
	since, until  time.Time
	limit, offset int
	oldestFirst   bool
}

func pageOf(r *route.Request) (*page, error) {
	q := r.URL.Query()
	p := &page{until: time.Now().Add(time.Minute), limit: 1000, oldestFirst: q.Get("order") != "desc"}
	for name, to := range map[string]*time.Time{"stime": &p.since, "etime": &p.until} {
		if text := q.Get(name); text != "" {
			t, err := time.Parse(time.RFC3339, text)
			if err != nil {
				return nil, route.Bad(fmt.Errorf("%s: %w", name, err))
			}
			*to = t
		}
	}
	limit, err := number(r, "limit", 1, p.limit, maxEvents)
	if err != nil {
		return nil, err
	}
	p.limit = limit
	p.offset, err = number(r, "offset", 0, 0, 1_000_000)
	return p, err
}

// number parses an integer query parameter whose default is usual. It rejects values below least,
// and caps values at most.
func number(r *route.Request, name string, least, usual, most int) (int, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return usual, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < least {
		return 0, route.Bad(fmt.Errorf("%s: %.40q must be a number, at least %d", name, text, least))
	}
	return min(n, most), nil
}

// events answers GET /v1/logs.
func (a handlers) events(r *route.Request) (any, error) {
	p, err := pageOf(r)
	if err != nil {
		return nil, err
	}
	found, err := a.read(r, p)
	if err != nil {
		return nil, err
	}
	all, skip := []any{}, p.offset
	for i := range found {
		switch {
		case !visible(r.Who, &found[i]):
		case skip > 0:
			skip--
		case len(all) < p.limit:
			all = append(all, formatEvent(r.State, &found[i]))
		}
	}
	if p.oldestFirst {
		for i, j := 0, len(all)-1; i < j; i, j = i+1, j-1 {
			all[i], all[j] = all[j], all[i]
		}
	}
	return all, nil
}

// read returns the events from which a page is taken, newest first.
func (a handlers) read(r *route.Request, p *page) ([]system.Event, error) {
	if cached, _ := strconv.ParseBool(r.URL.Query().Get("last_known")); cached {
		outside := func(e system.Event) bool { return e.Time.Before(p.since) || e.Time.After(p.until) }
		return slices.DeleteFunc(slices.Clone(a.LastKnownEvents()), outside), nil
	}
	wanted := p.offset + p.limit
	if !r.Who.SeesAll() {
		wanted = 1_000_000 // events that the caller cannot see do not count toward the page
	}
	found, err := a.Events(r.Context(), wanted, p.since, p.until)
	if err != nil {
		return nil, &state.Problem{Code: "no_quorum", Text: fmt.Sprintf("cannot read the log, which needs a majority of the machines: restart those that are down (%v)", err), Busy: true}
	}
	return found, nil
}

// visible reports whether a caller may read an event. Callers who are limited to some databases do
// not get the types of event whose text can name any database.
func visible(who *access.Principal, e *system.Event) bool {
	if e.Database != 0 {
		return who.Sees(e.Database)
	}
	return who.SeesAll() || !slices.ContainsFunc([]string{"bdb_", "crdb_", "role_", "alert_message_", events.RequestRefused},
		func(prefix string) bool { return strings.HasPrefix(e.Type, prefix) })
}

// category returns the type under which Redis Enterprise's console would list an event.
func category(e *system.Event) string {
	switch {
	case e.Details["state"] != "" || e.Severity != string(events.Info) && e.Who == "":
		return "Alert"
	case e.Who == "" || slices.Contains([]string{events.RequestRefused, events.UserOrigin, events.UserLoggedOut, events.UserLocked}, e.Type):
		return "Notification"
	}
	return "Configuration"
}

// formatEvent converts an event to the form that Redis Enterprise's monitoring agents expect:
// database IDs are numbers, but machine and user IDs are strings.
func formatEvent(s *state.State, e *system.Event) map[string]any {
	one := map[string]any{"time": e.Time.UTC().Format("2006-01-02T15:04:05Z"), "type": e.Type, "severity": e.Severity, "originator_username": e.Who, "originator_email": e.Who,
		"description": e.Text, "category": category(e)}
	if machine := cmp.Or(e.Machine, e.Recorder); machine != 0 {
		one["machine"] = s.MachineName(machine)
	}
	if t, known := events.Of(e.Type); known {
		one["sentence"] = t.Sentence(e.Text)
	}
	if e.Who == "" {
		one["originator_username"] = "manager"
	} else if u := s.Cluster.User(e.Who); u != nil {
		one["originator_uid"] = strconv.Itoa(u.ID)
	}
	if e.From != "" {
		one["originator_address"] = e.From
	}
	if e.Database != 0 {
		one["bdb_uid"] = e.Database
		if d := s.Databases[e.Database]; d != nil {
			one["bdb_name"] = d.Wanted.Name
		}
	}
	if e.Machine != 0 {
		one["node_uid"] = strconv.Itoa(e.Machine)
	}
	for name, text := range e.Details {
		if one[name] != nil {
			continue
		}
		if one[name] = any(text); name == "state" {
			one[name] = text == "true"
		}
	}
	return one
}
