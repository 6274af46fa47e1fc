package users

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
)

// fake is a cluster whose databases note what they are told.
type fake struct {
	*clustertest.Cluster
	told     []string
	down     bool
	upgraded bool // the databases accept +@later
}

func (f *fake) Command(_ context.Context, _ *state.State, _ *state.Database, _ *state.Member, commands ...[]any) ([]string, error) {
	if commands[0][1] == "USERS" {
		return []string{"[default ann]"}, nil
	}
	text := fmt.Sprint(commands[0]...)
	if strings.Contains(text, "nonsense") {
		return nil, errors.New("ACL: ERR Error in ACL SETUSER modifier '+@nonsense': Unknown command or category name in ACL")
	}
	return nil, fmt.Errorf("ACL: ERR Error in ACL SETUSER modifier '%s': Syntax error", invalidRule)
}

func (f *fake) Operate(_ context.Context, _ *state.State, _ *state.Database, _ *state.Member, commands ...[]any) ([]string, error) {
	if f.down {
		return nil, errors.New("it doesn't answer")
	}
	for _, c := range commands {
		if slices.Contains(c, any("+@later")) && !f.upgraded {
			return nil, errors.New("ACL: ERR Error in ACL SETUSER modifier '+@later': Unknown command or category name in ACL")
		}
		f.told = append(f.told, fmt.Sprint(c[1], " ", c[2]))
	}
	return nil, nil
}

func (f *fake) Reachable(d *state.Database) []*state.Member {
	if len(d.Members) == 0 {
		return []*state.Member{{}}
	}
	return d.Members
}

func (f *fake) Told(context.Context) int64 { return f.State().Revision }

func newFake(t *testing.T) *fake {
	f := &fake{Cluster: clustertest.New(t, 1)}
	f.Set(t, func(s *state.State) {
		was := cluster()
		s.Cluster.Users, s.Databases[1], s.Cluster.LastDatabase = was.Cluster.Users, was.Databases[1], 1
	})
	return f
}

// TestRoutes: what would harm is refused with a word, and what is changed can be seen.
func TestRoutes(t *testing.T) {
	f := newFake(t)
	for _, test := range []struct {
		role          access.Management
		request, body string
		want          string // part of the answer, or the word of the refusal
	}{
		{access.Admin, "POST /v1/roles", `{"name":"a","management":"db_viewer","resources":[{"type":"db","uids":["1"]}]}`, `"uid":7`},
		{access.Admin, "GET /v1/roles/7", "", `"resources":[{"type":"db","uids":["1"]}]`},
		{access.Admin, "PUT /v1/roles/7", `{"resources":[{"type":"db","uids":[]}]}`, `"uids":[]`},
		{access.Admin, "PUT /v1/roles/7", `{"resources":[]}`, `"users":[]`},
		{access.Admin, "POST /v1/roles", `{"name":"a"}`, "name_already_exists"},
		{access.Admin, "POST /v1/roles", `{"name":"<b>"}`, "invalid_param"},
		{access.Admin, "POST /v1/roles", `{"name":"b","management":"king"}`, "invalid_param"},
		{access.Admin, "POST /v1/roles", `{"name":"b","management":"admin","resources":[{"type":"db","uids":["1"]}]}`, "invalid_param"},
		{access.Admin, "POST /v1/roles", `{"name":"b","resources":[{"type":"db","uids":["9"]}]}`, "invalid_param"},
		{access.UserManager, "POST /v1/roles", `{"name":"b","management":"admin"}`, "unauthorized_action"},
		{access.UserManager, "PUT /v1/roles/7", `{"management":"admin"}`, "unauthorized_action"},
		{access.Admin, "PUT /v1/roles/1", `{"management":"db_viewer"}`, "change_last_admin_role_not_allowed"},
		{access.Admin, "DELETE /v1/roles/5", "", "role_in_use"},
		{access.Admin, "DELETE /v1/roles/4", "", "{}"}, // its rights in the database go with it
		{access.DBMember, "POST /v1/roles", `{"name":"b"}`, "unauthorized_action"},
		{access.Admin, "POST /v1/redis_acls?dry_run", `{"name":"odd","acl":"+@nonsense"}`, "Unknown command or category"},
		{access.Admin, "POST /v1/redis_acls", `{"name":"odd","acl":"+@all >secret"}`, "invalid_param"},
		{access.Admin, "POST /v1/redis_acls?dry_run", `{"name":"tried","acl":"+@read"}`, `"name":"tried"`},
		{access.Admin, "POST /v1/redis_acls", `{"name":"tried","acl":"+@read"}`, `"uid":4`},
		{access.Admin, "PUT /v1/redis_acls/1", `{"acl":"+get"}`, "read_only"},
		{access.Admin, "DELETE /v1/redis_acls/2", "", "redis_acl_in_use"},
		{access.Admin, "GET /v1/redis_acls/2", "", `"role_name":"DB Viewer"`},
		{access.Admin, "DELETE /v1/redis_acls/99", "", "redis_acl_not_exist"},
	} {
		answer, err := routetest.Ask(t, Routes(f), f.State(), test.role, test.request, test.body)
		if p, ok := errors.AsType[*state.Problem](err); ok {
			answer = p.Code + ": " + p.Text
		} else if err != nil {
			answer = err.Error()
		}
		if !strings.Contains(answer, test.want) {
			t.Errorf("%s %s by %s: %s, want %s", test.request, test.body, test.role, answer, test.want)
		}
	}
	if grants := f.State().Databases[1].Wanted.Grants; len(grants) != 2 {
		t.Errorf("a role that is gone has rights: %v", grants)
	}
}

// TestKeeper: a database is told what is different, what somebody may no more first, and who has a rule that it doesn't know may do nothing.
func TestKeeper(t *testing.T) {
	f := newFake(t)
	k := &Keeper{Cluster: f, Log: hclog.NewNullLogger()}
	step := func(want ...string) {
		t.Helper()
		f.told = nil
		for i := 0; k.Due(f.State(), 1); i++ {
			if err := k.Step(t.Context(), f.State(), 1); err != nil || i > 3 {
				t.Fatalf("step %d: %v", i, err)
			}
		}
		if !slices.Equal(f.told, want) {
			t.Errorf("it was told %q, want %q", f.told, want)
		}
		if k.Reached(f.State()) != f.State().Revision {
			t.Errorf("it has reached %d of %d", k.Reached(f.State()), f.State().Revision)
		}
	}
	admin := Editor{Cluster: f, By: access.Owner(1)}
	step("SETUSER ann")
	step()
	if err := admin.CreateClient(t.Context(), 1, "app", 1, "secret"); err != nil {
		t.Fatal(err)
	}
	step("SETUSER app")
	if _, err := admin.Grant(t.Context(), 1, nil); err != nil {
		t.Fatal(err)
	}
	if _, _, err := admin.ChangeACL(t.Context(), 3, func(a *state.ACL) { a.Rule = "+@later" }); err != nil {
		t.Fatal(err)
	}
	if err := admin.SetClientACL(t.Context(), 1, "app", 3); err != nil {
		t.Fatal(err)
	}
	step("DELUSER ann", "DELUSER ann", "DELUSER app")
	if gone := f.State().Databases[1].Gone; len(gone) > 0 {
		t.Errorf("it is still to forget %v", gone)
	}
	f.down = true
	if err := admin.DeleteClient(t.Context(), 1, "app"); err != nil {
		t.Fatal(err)
	}
	if !k.Due(f.State(), 1) || k.Step(t.Context(), f.State(), 1) == nil || !k.Due(f.State(), 1) {
		t.Error("a database that is away needn't learn who was removed")
	}
	f.down = false
	step("DELUSER app")
}
