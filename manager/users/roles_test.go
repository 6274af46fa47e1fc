package users

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/state"
)

// keyPatterns is a cluster whose servers accept only key patterns as ACL rules.
type keyPatterns struct{ *fake }

func (keyPatterns) Command(_ context.Context, _ *state.State, _ *state.Database, _ *state.Member, commands ...[]any) ([]string, error) {
	for _, word := range commands[0][4:] {
		if !strings.HasPrefix(word.(string), "~") {
			return nil, fmt.Errorf("ERR Error in ACL SETUSER modifier '%s': Syntax error", word)
		}
	}
	return nil, nil
}

// TestRuleWithMarker checks that an invalid word is not mistaken for invalidRule.
func TestRuleWithMarker(t *testing.T) {
	e := Editor{Cluster: keyPatterns{newFake(t)}}
	for rule, want := range map[string]bool{"~a": true, "~a.b ~'.'": true, "~a .": false, ".. .": false, "a'.'": false} {
		if err := e.validateRule(t.Context(), rule); (err == nil) != want {
			t.Errorf("%s: %v", rule, err)
		}
	}
}

// TestRoleAccountName checks that a database-only user and an LDAP role never share a name,
// whichever is created first.
func TestRoleAccountName(t *testing.T) {
	f := newFake(t)
	e, directory := Editor{Cluster: f, By: access.Owner(1)}, ldap.Editor{Cluster: f, By: access.Owner(1)}
	if _, err := directory.Configure(t.Context(), []byte(`{"uris":["ldap://a"],"user_dn_template":"uid=%u,dc=x","dn_group_attr":"memberOf"}`)); err != nil {
		t.Fatal(err)
	}
	if err := e.CreateClient(t.Context(), 1, "role:5", 1, "secret"); err != nil {
		t.Fatal(err)
	}
	if _, err := directory.Map(t.Context(), 0, []byte(`{"name":"a","dn":"cn=a","role_uids":[5]}`)); err == nil {
		t.Error("a role's account replaced a user")
	}
	if _, err := directory.Map(t.Context(), 0, []byte(`{"name":"b","dn":"cn=b","role_uids":[4]}`)); err != nil {
		t.Fatal(err)
	}
	if err := e.CreateClient(t.Context(), 1, "role:4", 1, "secret"); err == nil {
		t.Error("a user took the name of a role's account")
	}
}
