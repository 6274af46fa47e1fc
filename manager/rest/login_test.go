package rest

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/quorate/quorate/directory"
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// groups is a directory with one password.
type groups map[string][]string

func (g groups) Authenticate(_ context.Context, name, password string) ([]string, error) {
	if password != "right" {
		return nil, directory.ErrWrong
	}
	return g[name], nil
}

// TestStranger: who is no user of the cluster has the roles of his groups, and without any he is refused.
func TestStranger(t *testing.T) {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	if err := s.SetOther("ldap_mapping:1", ldap.Mapping{ID: 1, DN: "cn=ops", Roles: []int{2}}); err != nil {
		t.Fatal(err)
	}
	a := &api{guests: trust.NewGuests(nil), directory: groups{"ann": {"cn=ops"}, "bob": {"cn=others"}}}
	r := httptest.NewRequest(http.MethodGet, "/v1/bdbs", nil)
	for _, test := range []struct {
		name, password string
		want           bool
	}{{"ann", "right", true}, {"ann", "wrong", false}, {"bob", "right", false}, {"", "right", false}, {"ann", "", false}} {
		who, err := a.directoryLogin(r, s, test.name, test.password)
		if (err == nil) != test.want || err != nil && !errors.Is(err, errBadCredentials) || err == nil && (!who.May(access.UpdateDatabase) || who.May(access.UpdateCluster) || who.Name != "ann") {
			t.Errorf("%s with the password %s: %+v, %v", test.name, test.password, who, err)
		}
	}
	if _, err := (&api{}).directoryLogin(r, s, "ann", "right"); !errors.Is(err, errBadCredentials) {
		t.Errorf("without a directory: %v", err)
	}
}

// TestExpiredToken: a token stands for a password, and so does no more than replace it once that has expired.
func TestExpiredToken(t *testing.T) {
	s := state.New("id", "cluster.local", time.Now())
	s.Cluster.Authority.Key = "a key"
	s.Cluster.PasswordRules = &state.PasswordRules{Days: 1}
	u := &state.User{ID: 1, Name: "ann", Login: state.Login{Salt: []byte("salt"), Since: time.Now()}}
	s.Cluster.Users[u.Key()] = u
	token, err := session.NewToken(s, session.User(s, u, access.Password), time.Minute, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodGet, "/v1/bdbs", nil)
	r.Header.Set("Authorization", "JWT "+token)
	for _, expired := range []bool{false, true} {
		if expired {
			u.Login.Since = time.Now().Add(-48 * time.Hour)
		}
		who, err := (&api{}).login(s, r)
		if err != nil || who.Expired != expired {
			t.Errorf("%+v, %v, and the password has expired: %v", who, err, expired)
		}
	}
}

// TestEnforced: where single sign-on is enforced only administrators log in with a password.
func TestEnforced(t *testing.T) {
	s := state.New("id", "cluster.local", time.Now())
	if err := errors.Join(s.SetOther("sso", sso.Settings{ControlPlane: true, Enforced: true}), s.SetOther("ldap_mapping:1", ldap.Mapping{ID: 1, DN: "cn=ops", Roles: []int{2}}),
		s.SetOther("ldap_mapping:2", ldap.Mapping{ID: 2, DN: "cn=admins", Roles: []int{1}})); err != nil {
		t.Fatal(err)
	}
	a := &api{guests: trust.NewGuests(nil), directory: groups{"ann": {"cn=ops"}, "bob": {"cn=admins"}}}
	for name, want := range map[string]bool{"ann": false, "bob": true} {
		r := httptest.NewRequest(http.MethodGet, "/v1/bdbs", nil)
		r.SetBasicAuth(name, "right")
		if who, err := a.login(s, r); (err == nil) != want {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
	}
}
