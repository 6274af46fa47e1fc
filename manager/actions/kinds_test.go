package actions

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/report"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
)

// TestBackup: who may have a backup written where, and with which command line that is done.
func TestBackup(t *testing.T) {
	for _, one := range []struct {
		what    string
		r       Request
		problem string // code; "": none
		args    string
	}{
		{what: "by name", r: Request{Settings: map[string]string{"to": "monday.rdb"}}, args: "backup -s /op-1 --to /m/backups/monday.rdb"},
		{what: "by name, elsewhere", r: Request{Machine: 2, Settings: map[string]string{"to": "monday", "force": "true"}}, args: "backup -s /op-1 --to /m/backups/monday --force"},
		{what: "by the owner", r: Request{Owner: 1, Settings: map[string]string{"to": "/srv/monday"}}, args: "backup -s /op-1 --to /srv/monday"},
		{what: "by somebody else", r: Request{Settings: map[string]string{"to": "/srv/monday"}}, problem: "invalid_backup_location"},
		{what: "upwards", r: Request{Settings: map[string]string{"to": "../monday"}}, problem: "invalid_backup_location"},
		{what: "by the owner, upwards", r: Request{Owner: 1, Settings: map[string]string{"to": "../monday"}}, problem: "invalid_backup_location"},
		{what: "by the owner of another machine", r: Request{Owner: 1, Machine: 2, Settings: map[string]string{"to": "/srv/monday"}}, problem: "invalid_backup_location"},
		{what: "nowhere", problem: "missing_backup_location"},
		{what: "unclear", r: Request{Settings: map[string]string{"to": "a", "force": "maybe"}}, problem: "invalid_param"},
		{what: "unknown", r: Request{Settings: map[string]string{"to": "a", "how": "fast"}}, problem: "invalid_param"},
		{what: "on a machine without a copy", r: Request{Machine: 3, Settings: map[string]string{"to": "a"}}, problem: "node_away"},
		{what: "of none", r: Request{Database: 9, Settings: map[string]string{"to": "a"}}, problem: "db_not_found"},
	} {
		c := clustertest.New(t, 3)
		c.Set(t, func(s *state.State) {
			s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db-1"},
				Members: []*state.Member{{ID: 11, Machine: 2, Joined: true}, {ID: 12, Machine: 1, Joined: true}, {ID: 13, Machine: 3}}}
		})
		one.r.Kind = "backup"
		if one.r.Database == 0 {
			one.r.Database = 1
		}
		a, err := Begin(t.Context(), c, one.r, func(int) bool { return true })
		problem := &state.Problem{}
		if errors.As(err, &problem); problem.Code != one.problem || (err == nil) != (one.problem == "") {
			t.Errorf("%s: %v, want %q", one.what, err, one.problem)
		}
		if err != nil || one.problem != "" {
			continue
		}
		if want := max(one.r.Machine, 1); a.Machine != want {
			t.Errorf("%s: on node %d, want %d", one.what, a.Machine, want)
		}
		dir := t.TempDir()
		args, err := Find("backup").Args(&Host{Dir: dir, Socket: func(int) string { return "/op-1" }}, c.State(), a)
		if got := strings.ReplaceAll(strings.Join(args, " "), dir, "/m"); err != nil || got != one.args {
			t.Errorf("%s: %s, %v, want %s", one.what, got, err, one.args)
		}
		if _, err := Begin(t.Context(), c, one.r, func(int) bool { return true }); !errors.As(err, &problem) || !problem.Busy {
			t.Errorf("%s: a second one: %v", one.what, err)
		}
	}
	const output = "backup /srv/a\ngroup 1: slots 0-16383 at index 7 of term 2, keys: 3, size: 9 bytes\nkeys: 3, of which 1 expire\nsize: 9 bytes\nbackup took: 5 ms\n"
	if got := backupResult(report.Load("", output, "")); got != "backup /srv/a, keys: 3, of which 1 expire, size: 9 bytes" {
		t.Errorf("%q", got)
	}
}

// TestKinds: each has a name of its own, and a command line.
func TestKinds(t *testing.T) {
	var names []state.ActionKind
	for _, k := range kinds {
		if k.Name == "" || k.Args == nil || slices.Contains(names, k.Name) {
			t.Errorf("%+v", k)
		}
		names = append(names, k.Name)
	}
}
