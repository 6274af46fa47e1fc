package logins

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/security"
)

// members answer for a database, by their numbers. One without a log doesn't know the command.
type members map[int]*security.Log

func (m members) Reachable(d *state.Database) []*state.Member { return d.Members }
func (m members) Command(_ context.Context, _ *state.State, _ *state.Database, at *state.Member, _ ...[]any) ([]string, error) {
	if m[at.ID] == nil {
		return nil, errors.New("CLIENT: ERR unknown subcommand 'OPERATOR-LOG'")
	}
	return []string{string(security.Encode(m[at.ID].Entries(-1)))}, nil
}

func refused(l *security.Log, user string, at time.Time) {
	l.Add(security.Entry{Reason: security.Auth, Context: security.TopLevel, Object: "AUTH", Username: user, Client: "id=3 addr=10.0.0.9:4711 user=default", At: at})
}

func cluster() *state.State {
	s := state.New("id", "cluster.local", time.Now())
	s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db"}, Members: []*state.Member{{ID: 1, Machine: 1}, {ID: 2, Machine: 2}}}
	return s
}

func log() *security.Log {
	l := &security.Log{}
	l.Limit(128)
	return l
}

// TestRefused: who may see the log of the cluster sees what all servers of a database have refused.
func TestRefused(t *testing.T) {
	now, all := time.Now(), members{1: log(), 2: log()}
	refused(all[1], "ann", now.Add(-time.Minute))
	refused(all[2], "bob\xff", now)
	const path = "GET /v1/bdbs/1/acl_log"
	answer, err := routetest.Ask(t, Routes(all), cluster(), access.DBMember, path, "")
	var got []Refusal
	if err = errors.Join(err, json.Unmarshal([]byte(answer), &got)); err != nil || len(got) != 2 || got[0].User != "bob\uFFFD" || got[1].User != "ann" || got[1].Address != "10.0.0.9:4711" || got[1].Reason != "auth" {
		t.Errorf("%s, %v", answer, err)
	}
	if answer, err = routetest.Ask(t, Routes(all), cluster(), access.Admin, path+"?limit=1", ""); err != nil || strings.Contains(answer, "ann") {
		t.Errorf("the last one is %s, %v", answer, err)
	}
	for request, who := range map[string]access.Management{path: access.DBViewer, path + "?limit=0": access.Admin, "GET /v1/bdbs/7/acl_log": access.Admin} {
		if answer, err := routetest.Ask(t, Routes(all), cluster(), who, request, ""); err == nil {
			t.Errorf("%s is answered %s to a %s", request, answer, who)
		}
	}
	if _, err := routetest.Ask(t, Routes(members{}), cluster(), access.Admin, path, ""); err == nil || !strings.Contains(err.Error(), "database upgrade db") {
		t.Errorf("an earlier release: %v", err)
	}
}

// TestWatch: what happens at a machine's servers is in the file soon, and as few lines, however often it happens.
func TestWatch(t *testing.T) {
	s, entries, logins := cluster(), log(), log()
	s.Databases[1].Wanted.AuditLogins = true
	var lines []*Line
	pid := 7
	w := &Watcher{State: func() *state.State { return s }, Machine: func() int { return 1 }, Write: func(l *Line) { lines = append(lines, l) },
		Servers: func() []servers.Status { return []servers.Status{{Name: "database-1-1", Running: true, PID: pid}} },
		Ask: func(_ context.Context, _ string, commands ...[]any) (all []string, err error) {
			for _, c := range commands {
				from := map[any]*security.Log{"refused": entries, "logins": logins}[c[2]]
				all = append(all, string(security.Encode(from.Entries(-1))))
			}
			return all, nil
		}}
	now := time.Now()
	w.began, w.known = now, map[string]*server{}
	look := func(after time.Duration, want string) {
		t.Helper()
		now, lines = now.Add(after), nil
		w.pollAll(t.Context(), now)
		got := []string{}
		for _, l := range lines {
			got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s %s %s %d", l.Type, l.Who, l.From, l.Reason, l.Count)))
		}
		if text := strings.Join(got, ", "); text != want {
			t.Errorf("there are the lines %q, want %q", text, want)
		}
	}
	refused(entries, "before", now.Add(-time.Hour))
	look(0, "") // an earlier manager has written that
	for range 1000 {
		refused(entries, "ann", now)
	}
	logins.Add(security.Entry{Username: "bob", Client: "addr=10.0.0.8:1", At: now})
	look(5*time.Second, "db_refused ann 10.0.0.9:4711 auth 1000, db_login bob 10.0.0.8:1  1")
	for range 10 {
		refused(entries, "ann", now)
	}
	look(5*time.Second, "")
	look(time.Minute, "db_refused ann 10.0.0.9:4711 auth 10")
	look(time.Minute, "")
	pid, entries = 8, log() // it has started again, and counts from the beginning
	refused(entries, "eve", now)
	look(5*time.Second, "db_refused eve 10.0.0.9:4711 auth 1, db_login bob 10.0.0.8:1  1")

	// Somebody tries a name after the other.
	now = now.Add(time.Minute)
	w.pollAll(t.Context(), now)
	lines = nil
	for i := range 5000 {
		if refused(entries, fmt.Sprint("user-", i), now); i%100 == 99 {
			w.pollAll(t.Context(), now)
		}
	}
	w.pollAll(t.Context(), now.Add(time.Minute))
	if last := lines[len(lines)-1]; len(lines) > maxLines+1 || !last.More || last.Count < 4000 {
		t.Errorf("%d lines for 5000 names, the last is %+v", len(lines), last)
	}
}

// TestSummaryByType checks that logins and denials beyond maxLines are summarized separately.
func TestSummaryByType(t *testing.T) {
	d, denials, logins, now := cluster().Databases[1], log(), log(), time.Now()
	d.Wanted.AuditLogins = true
	for i := range maxLines + 2 {
		refused(denials, fmt.Sprint("user-", i), now)
	}
	logins.Add(security.Entry{Username: "bob", At: now})
	got := map[string]int64{}
	w := &Watcher{Machine: func() int { return 1 }, known: map[string]*server{},
		Write: func(l *Line) {
			if l.More {
				got[l.Type] += l.Count
			}
		},
		Ask: func(context.Context, string, ...[]any) ([]string, error) {
			return []string{string(security.Encode(denials.Entries(-1))), string(security.Encode(logins.Entries(-1)))}, nil
		}}
	for i := range 3 {
		w.pollServer(t.Context(), now.Add(time.Duration(i)*summaryInterval), d, "database-1-1", 7)
	}
	if got["db_refused"] != 2 || got["db_login"] != 1 {
		t.Errorf("summaries: %v", got)
	}
}
