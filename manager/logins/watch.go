package logins

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/security"
)

// Each database server keeps its denials and logins in bounded in-memory logs, which combine
// similar events into one entry with a count, as ACL LOG does. This file polls those logs and
// appends what is new to the machine's audit.log, with a rate limit, so that a failing client
// cannot flood it.

// Line is a record in audit.log about logins to a database or denials by it.
type Line struct {
	Time     time.Time `json:"time"` // of the last event
	Type     string    `json:"type"` // db_refused or db_login
	Database int       `json:"bdb_uid"`
	Name     string    `json:"bdb_name"` // of the database
	Machine  int       `json:"node_uid"`
	Who      string    `json:"who,omitempty"`
	From     string    `json:"from,omitempty"`   // the client address of the last event
	Object   string    `json:"object,omitempty"` // the denied command, key or channel
	Reason   string    `json:"reason,omitempty"`
	Count    int64     `json:"count"`          // events since the previous line for this entry
	More     bool      `json:"more,omitempty"` // the line summarizes the events beyond maxLines
}

// Servers are polled every pollInterval. In each summaryInterval, a repeating event gets one line,
// and a server gets at most maxLines.
const (
	pollInterval    = 5 * time.Second
	summaryInterval = time.Minute
	maxLines        = 100
)

// Watcher copies the denials of the local servers to the audit log, and also their logins if the
// database enables that.
type Watcher struct {
	State   func() *state.State
	Machine func() int
	Servers func() []servers.Status
	// Ask runs commands on a server and returns the replies.
	Ask func(ctx context.Context, server string, commands ...[]any) ([]string, error)
	// Write appends a line to the audit log.
	Write func(*Line)

	began time.Time
	known map[string]*server // by name; the goroutine of Run owns it
}

// server tracks what has been logged for one server process.
type server struct {
	pid        int
	parts      map[string]map[int64]*written // by log name and entry ID
	began      time.Time                     // the start of the current summaryInterval
	lines      int
	suppressed map[string]int64 // events that got no line because of maxLines, by Line.Type
}

// written tracks how much of a server's log entry is in the audit log.
type written struct {
	entry security.Entry
	count int64 // events already logged
	at    time.Time
}

// Run polls the servers until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	w.began, w.known = time.Now(), map[string]*server{}
	for {
		if !retry.Sleep(ctx, pollInterval) {
			return
		}
		w.pollAll(ctx, time.Now())
	}
}

// pollAll polls the running servers of all user databases on this machine.
func (w *Watcher) pollAll(ctx context.Context, now time.Time) {
	s, own := w.State(), w.Machine()
	if s == nil {
		return
	}
	running := w.Servers()
	for name := range w.known {
		if !slices.ContainsFunc(running, func(one servers.Status) bool { return one.Name == name }) {
			delete(w.known, name)
		}
	}
	for _, d := range s.Databases {
		member := d.RunsOn(own)
		if d.ID == state.System || member == nil {
			continue
		}
		name := state.ServerName(d.ID, member)
		if i := slices.IndexFunc(running, func(one servers.Status) bool { return one.Name == name && one.Running }); i >= 0 {
			w.pollServer(ctx, now, d, name, running[i].PID)
		}
	}
}

// commandTimeout is short because servers are polled one after another.
const commandTimeout = time.Second

// pollServer logs a server's new events. It skips a server that does not respond, or whose release
// lacks the command.
func (w *Watcher) pollServer(ctx context.Context, now time.Time, d *state.Database, name string, pid int) {
	parts, commands := []string{"refused"}, [][]any{command("refused")}
	if d.Wanted.AuditLogins {
		parts, commands = append(parts, "logins"), append(commands, command("logins"))
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	texts, err := w.Ask(ctx, name, commands...)
	if err != nil {
		return
	}
	at := w.known[name]
	if at == nil || at.pid != pid {
		at = &server{pid: pid, parts: map[string]map[int64]*written{}, began: now, suppressed: map[string]int64{}}
		w.known[name] = at
	}
	for i, part := range parts {
		entries, err := security.Decode([]byte(texts[i]))
		if err != nil {
			continue
		}
		line := Line{Type: "db_refused", Database: d.ID, Name: d.Wanted.Name, Machine: w.Machine()}
		if part == "logins" {
			line.Type = "db_login"
		}
		w.write(at, part, entries, line, now)
	}
	if now.Sub(at.began) < summaryInterval {
		return
	}
	for _, kind := range slices.Sorted(maps.Keys(at.suppressed)) {
		w.Write(&Line{Time: now.UTC(), Type: kind, Database: d.ID, Name: d.Wanted.Name, Machine: w.Machine(), Count: at.suppressed[kind], More: true})
	}
	at.began, at.lines = now, 0
	clear(at.suppressed)
}

// write logs new entries at once. It logs further events of a known entry after summaryInterval, or
// when the entry leaves the server's log.
func (w *Watcher) write(at *server, part string, entries []security.Entry, line Line, now time.Time) {
	known := at.parts[part]
	if known == nil {
		known = map[int64]*written{}
		at.parts[part] = known
	}
	there := map[int64]bool{}
	for _, e := range slices.Backward(entries) { // the oldest first
		there[e.ID] = true
		one := known[e.ID]
		if one == nil {
			one = &written{}
			if e.At.Before(w.began) { // assume that the previous manager logged it
				one.count, one.at = e.Count, now
			}
			known[e.ID] = one
		}
		one.entry = e
	}
	for _, e := range slices.Backward(entries) {
		if one := known[e.ID]; one.entry.Count > one.count && now.Sub(one.at) >= summaryInterval {
			w.line(at, one, line, now)
		}
	}
	for id, one := range known {
		if !there[id] {
			if one.entry.Count > one.count {
				w.line(at, one, line, now)
			}
			delete(known, id)
		}
	}
}

// line logs an entry's new events, or only counts them if the server has reached maxLines.
func (w *Watcher) line(at *server, one *written, line Line, now time.Time) {
	e := &one.entry
	news := e.Count - one.count
	one.count, one.at = e.Count, now
	if at.lines++; at.lines > maxLines {
		at.suppressed[line.Type] += news
		return
	}
	line.Time, line.Who, line.From, line.Count = timestamp(e.At), text(e.Username), addressOf(e.Client), news
	if line.Type == "db_refused" {
		line.Object, line.Reason = text(strings.Clone(e.Object)), e.Reason.String()
	}
	w.Write(&line)
}
