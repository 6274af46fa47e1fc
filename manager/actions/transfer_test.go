package actions

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
)

// TestPlaces: commands get places with their passwords in files that only their user can read, and nobody who may only use the API gets further by them.
func TestPlaces(t *testing.T) {
	const ftp = "ftp://ann:hush@h/x"
	for _, one := range []struct {
		what     string
		kind     state.ActionKind
		owner    int
		settings map[string]string
		problem  string   // code; "": none
		args     string   // without the directory of the job's secrets
		places   []string // what the files have
	}{
		{what: "scheduled", kind: Scheduled, args: "backup -s /op-1 --to @to/place --series orders-1 --keep 7d --recipient age1x", places: []string{ftp}},
		{what: "an export", kind: Export, settings: map[string]string{"to": ftp}, args: "backup -s /op-1 --to @to/place", places: []string{"ftp://ann:hush@h/x/db-1-TIME.rdb"}},
		{what: "an export to a file", kind: Export, settings: map[string]string{"to": "monday.rdb"}, args: "backup -s /op-1 --to @to/place", places: []string{"/m/backups/monday.rdb"}},
		{what: "an export by the owner", kind: Export, owner: 1, settings: map[string]string{"to": "/srv/a.rdb"}, args: "backup -s /op-1 --to @to/place", places: []string{"/srv/a.rdb"}},
		{what: "an export by somebody else", kind: Export, settings: map[string]string{"to": "/srv/a.rdb"}, problem: "invalid_backup_location"},
		{what: "an export to two locations", kind: Export, settings: map[string]string{"to": `["a.rdb","b.rdb"]`}, problem: "invalid_param"},
		{what: "an export to nowhere", kind: Export, problem: "missing_field"},
		{what: "an import", kind: Import, settings: map[string]string{"from": `["a.rdb",{"type":"url","url":"https://h/b.rdb?key=hush"}]`},
			args: "restore -s /op-1 --flush --from @from-1/place --from @from-2/place", places: []string{"/m/backups/a.rdb", "https://h/b.rdb?key=hush"}},
		{what: "an import by who says that he is the owner", kind: Import, settings: map[string]string{"from": `[{"type":"mount_point","path":"/etc/shadow","owner":true}]`}, problem: "invalid_backup_location"},
		{what: "an import of nothing", kind: Import, settings: map[string]string{"from": `[]`}, problem: "invalid_param"},
	} {
		c := clustertest.New(t, 1)
		c.Set(t, func(s *state.State) {
			s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db-1"}, Members: []*state.Member{{ID: 11, Machine: 1, Joined: true}}}
			o := &plan.Settings{Location: &plan.Location{Type: "url", URL: ftp}, Series: "orders-1", History: 7, Recipient: "age1x"}
			if err := o.Store(s, 1); err != nil {
				t.Fatal(err)
			}
		})
		a, err := Begin(t.Context(), c, Request{Kind: one.kind, Database: 1, Owner: one.owner, Settings: one.settings, Anywhere: true}, func(int) bool { return true })
		problem := &state.Problem{}
		if errors.As(err, &problem); problem.Code != one.problem || (err == nil) != (one.problem == "") {
			t.Errorf("%s: %v, want %q", one.what, err, one.problem)
		}
		if err != nil || one.problem != "" {
			continue
		}
		h := &Host{Dir: t.TempDir(), Socket: func(int) string { return "/op-1" }}
		args, err := Find(one.kind).Args(h, c.State(), a)
		if got := strings.ReplaceAll(strings.Join(args, " "), h.secrets(a)+"/", ""); err != nil || got != one.args {
			t.Errorf("%s: %s, %v, want %s", one.what, got, err, one.args)
		}
		i := 0
		for _, arg := range args {
			path, is := strings.CutPrefix(arg, "@")
			if !is {
				continue
			}
			text, err := os.ReadFile(path)
			at, missing := os.Stat(path)
			if err != nil || missing != nil || at.Mode().Perm() != 0o600 {
				t.Fatalf("%s: %v, %v", one.what, err, at)
			}
			got := strings.NewReplacer(h.Dir, "/m", a.Began.Format("20060102T150405Z"), "TIME").Replace(string(text))
			if got != one.places[i]+"\n" {
				t.Errorf("%s: %q, want %q", one.what, got, one.places[i])
			}
			i++
		}
		if env := strings.Join(Find(one.kind).Env(h, c.State(), a), " "); strings.Contains(env, "HOME="+h.secrets(a)) != (one.owner == 0) {
			t.Errorf("%s: its environment is %s", one.what, env)
		}
		if _, err := os.Stat(filepath.Dir(h.secrets(a))); err != nil {
			t.Error(err)
		}
	}
}
