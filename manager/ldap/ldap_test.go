package ldap_test // what the cluster in memory is made of imports package ldap

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/state"
)

// fake is a cluster with a database whose replies and commands are here.
type fake struct {
	*clustertest.Cluster
	has  string // what it says to CONFIG GET
	sent []string
}

func (f *fake) Command(context.Context, *state.State, *state.Database, *state.Member, ...[]any) ([]string, error) {
	return []string{f.has}, nil
}

func (f *fake) Operate(_ context.Context, _ *state.State, _ *state.Database, _ *state.Member, commands ...[]any) ([]string, error) {
	for _, c := range commands {
		var words []string
		for _, w := range c {
			words = append(words, w.(string))
		}
		f.sent = append(f.sent, strings.Join(words, "|"))
	}
	return make([]string, len(commands)), nil
}

func (f *fake) Reachable(d *state.Database) []*state.Member { return []*state.Member{{ID: 1}} }

const settings = `{"uris":["ldap://a"],"bind_dn":"cn=x","bind_pass":"s \"1\"","user_dn_query":{"base":"ou=a b","filter":"(uid=%u)"},"dn_group_attr":"memberOf"}`

func problem(err error) string {
	if p, ok := errors.AsType[*state.Problem](err); ok {
		return p.Code
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// TestEditor: a request changes what it names, and nobody becomes an administrator by it who isn't one.
func TestEditor(t *testing.T) {
	c := &fake{Cluster: clustertest.New(t, 1)}
	by := func(m access.Management) ldap.Editor {
		return ldap.Editor{Cluster: c, By: &access.Principal{Name: string(m), How: access.Password, Grants: []access.Grant{{Role: m}}}}
	}
	boss, staff := by(access.Admin), by(access.UserManager)
	configure := func(e ldap.Editor, body, want string) *ldap.Settings {
		t.Helper()
		now, err := e.Configure(t.Context(), []byte(body))
		if got := problem(err); got != want {
			t.Fatalf("%s: %q, want %q (%v)", body, got, want, err)
		}
		return now
	}
	configure(boss, `{}`, "illegal_fields_combination")
	configure(staff, settings, "")
	now := configure(staff, `{"bind_pass":"***","user_dn_template":"uid=%u,dc=x"}`, "")
	if now.BindPass != `s "1"` || now.UserDNQuery != nil || now.Timeout != 5 || !now.DataPlane {
		t.Errorf("%+v", now)
	}
	configure(staff, `{"directory_timeout_s":1}`, "illegal_fields_combination")
	configure(staff, `{"ca_cert":"x"}`, "illegal_fields_combination")
	mapped := func(e ldap.Editor, id int, body, want string) *ldap.Mapping {
		t.Helper()
		m, err := e.Map(t.Context(), id, []byte(body))
		if got := problem(err); got != want {
			t.Fatalf("%s: %q, want %q", body, got, want)
		}
		return m
	}
	mapped(staff, 0, `{"name":"a","dn":"cn=a","role_uids":[1]}`, "unauthorized_action")
	if m := mapped(staff, 0, `{"name":"a","dn":"cn=a","role_uids":[5],"uid":9}`, ""); m.ID != 1 {
		t.Errorf("it has the number %d", m.ID)
	}
	mapped(staff, 1, `{"role_uids":[1]}`, "unauthorized_action")
	mapped(boss, 1, `{"role_uids":[1,5]}`, "")
	mapped(boss, 2, `{"role_uids":[1]}`, "ldap_mapping_not_exist")
	mapped(boss, 0, `{"name":"a","dn":"cn=b","role_uids":[5]}`, "name_already_exists")
	mapped(boss, 0, `{"name":"<b>","dn":"cn=b","role_uids":[5]}`, "invalid_name_param")
	mapped(boss, 0, `{"name":"c","dn":"cn=c","group":"c","role_uids":[5]}`, "illegal_fields_combination")
	mapped(boss, 0, `{"name":"c","group":"c\n","role_uids":[5]}`, "invalid_param")
	mapped(boss, 0, `{"name":"c","group":"Team <C>","role_uids":[2]}`, "") // of single sign-on
	for by, want := range map[access.Source][]int{access.LDAP: nil, access.SSO: {2}} {
		if got := ldap.RolesOf(c.State(), by, []string{"Team <C>"}); !slices.Equal(got, want) {
			t.Errorf("a group of %s has the roles %v", by, got)
		}
	}
	configure(staff, `{"uris":["ldap://mine"]}`, "unauthorized_action")
	if got := problem(staff.Unmap(t.Context(), 1)); got != "unauthorized_action" {
		t.Errorf("a mapping of administrators is removed: %q", got)
	}
	if got := ldap.RolesOf(c.State(), access.LDAP, []string{"CN=a", "cn=c"}); !slices.Equal(got, []int{1, 5}) {
		t.Errorf("roles %v", got)
	}
	events, err := c.Events(t.Context(), 100, time.Time{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, e := range events {
		text += e.Text + "\n"
	}
	if strings.Contains(text, `s \"1\"`) || strings.Contains(text, `s "1"`) || !strings.Contains(text, "bind_pass changed") || !strings.Contains(text, `user_dn_template "uid=%u,dc=x", was ""`) {
		t.Errorf("the log has %s", text)
	}
}

// TestTeller: databases are told once what has changed, and those that never heard of a directory aren't bothered.
func TestTeller(t *testing.T) {
	c := &fake{Cluster: clustertest.New(t, 1), has: "[quorate-ldap-servers ]"}
	c.Set(t, func(s *state.State) { s.Databases[1] = &state.Database{ID: 1, Status: state.Active} })
	teller := &ldap.Teller{Cluster: c}
	tell := func(want ...string) {
		t.Helper()
		c.sent = nil
		for s := c.State(); teller.Due(s, 1); {
			if err := teller.Step(t.Context(), s, 1); err != nil {
				t.Fatal(err)
			}
		}
		if !slices.Equal(c.sent, want) {
			t.Errorf("it was told\n%s, want\n%s", strings.Join(c.sent, "\n"), strings.Join(want, "\n"))
		}
	}
	tell()
	boss := ldap.Editor{Cluster: c, By: access.Owner(1)}
	if _, err := boss.Configure(t.Context(), []byte(settings)); err != nil {
		t.Fatal(err)
	}
	if _, err := boss.Map(t.Context(), 0, []byte(`{"name":"a","dn":"cn=a b","role_uids":[5]}`)); err != nil {
		t.Fatal(err)
	}
	tell(`CONFIG|SET|quorate-ldap-servers|"ldap://a"|quorate-ldap-starttls|no|quorate-ldap-ca-cert||quorate-ldap-bind-dn|cn=x|quorate-ldap-bind-password|s "1"|quorate-ldap-user-dn||` +
		`quorate-ldap-user-search|"ou=a b" "(uid=%u)"|quorate-ldap-group-attribute|memberOf|quorate-ldap-group-search||quorate-ldap-groups|"cn=a b" "role:5"|quorate-ldap-timeout|5|quorate-ldap-cache-ttl|300`)
	tell()
	c.has = "[quorate-ldap-servers ldap://a]"
	if err := boss.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	tell("CONFIG|SET|quorate-ldap-servers|")
	c.has = "[]" // an earlier release
	if _, err := boss.Configure(t.Context(), []byte(settings)); err != nil {
		t.Fatal(err)
	}
	if err := teller.Step(t.Context(), c.State(), 1); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Error(err)
	}
}
