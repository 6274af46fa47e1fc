package logins

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/security"
)

// Line is one of audit.log.
type Line struct {
	Time     time.Time `json:"time"` // of the last event
	Type     string    `json:"type"` // db_refused or db_login
	Database int       `json:"bdb_uid"`
	Name     string    `json:"bdb_name"` // of the database
	Machine  int       `json:"node_uid"`
	Who      string    `json:"who,omitempty"`
	From     string    `json:"from,omitempty"`   // address of the last time
	Object   string    `json:"object,omitempty"` // that was refused
	Reason   string    `json:"reason,omitempty"`
	Count    int64     `json:"count"`          // of events since the last line about the same
	More     bool      `json:"more,omitempty"` // these events were too many to have lines of their own
}

// How often servers are asked, how long events that look alike wait until there is a line for them again, and how many lines a server has in that time.
const (
	looksEvery = 5 * time.Second
	sumsUp     = time.Minute
	mostLines  = 100
)

// Watcher writes what happens at the servers of a machine.
type Watcher struct {
	State   func() *state.State
	Machine func() int
	Servers func() []servers.Status
	// Ask has a server run commands, and returns their replies.
	Ask func(ctx context.Context, server string, commands ...[]any) ([]string, error)
	// Write adds a line.
	Write func(*Line)

	began time.Time
	known map[string]*server // by name; the goroutine of Run owns it
}

// server is what was written of one process.
type server struct {
	pid    int
	parts  map[string]map[int64]*written // by the part of the log and the entry's number
	began  time.Time                     // when its lines began to be counted
	lines  int
	silent int64 // events without a line of their own
}

// written is how far an entry is in the file.
type written struct {
	entry security.Entry
	count int64 // of its events
	at    time.Time
}

// Run works until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	w.began, w.known = time.Now(), map[string]*server{}
	for {
		if !retry.Sleep(ctx, looksEvery) {
			return
		}
		w.look(ctx, time.Now())
	}
}

// look asks all servers.
func (w *Watcher) look(ctx context.Context, now time.Time) {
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
			w.ask(ctx, now, d, name, running[i].PID)
		}
	}
}

// answersIn is how long a server has for its answer: others wait.
const answersIn = time.Second

// ask writes what is new at a server. One that doesn't answer, or is of an earlier release, has nothing.
func (w *Watcher) ask(ctx context.Context, now time.Time, d *state.Database, name string, pid int) {
	parts, commands := []string{"refused"}, [][]any{command("refused")}
	if d.Wanted.AuditLogins {
		parts, commands = append(parts, "logins"), append(commands, command("logins"))
	}
	ctx, cancel := context.WithTimeout(ctx, answersIn)
	defer cancel()
	texts, err := w.Ask(ctx, name, commands...)
	if err != nil {
		return
	}
	at := w.known[name]
	if at == nil || at.pid != pid {
		at = &server{pid: pid, parts: map[string]map[int64]*written{}, began: now}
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
	if now.Sub(at.began) < sumsUp {
		return
	}
	if at.silent > 0 {
		w.Write(&Line{Time: now.UTC(), Type: "db_refused", Database: d.ID, Name: d.Wanted.Name, Machine: w.Machine(), Count: at.silent, More: true})
	}
	at.began, at.lines, at.silent = now, 0, 0
}

// write writes lines for entries that are new, and for those that have had more events for a while.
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
			if e.At.Before(w.began) { // an earlier manager here has written it
				one.count, one.at = e.Count, now
			}
			known[e.ID] = one
		}
		one.entry = e
	}
	for _, e := range slices.Backward(entries) {
		if one := known[e.ID]; one.entry.Count > one.count && now.Sub(one.at) >= sumsUp {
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

// line writes one.
func (w *Watcher) line(at *server, one *written, line Line, now time.Time) {
	e := &one.entry
	news := e.Count - one.count
	one.count, one.at = e.Count, now
	if at.lines++; at.lines > mostLines {
		at.silent += news
		return
	}
	line.Time, line.Who, line.From, line.Count = stamp(e.At), text(e.Username), addressOf(e.Client), news
	if line.Type == "db_refused" {
		line.Object, line.Reason = text(strings.Clone(e.Object)), e.Reason.String()
	}
	w.Write(&line)
}
