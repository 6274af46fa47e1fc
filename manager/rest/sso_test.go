package rest

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/sso/ssotest"
	"github.com/quorate/quorate/manager/state"
)

// TestSignOn: a browser goes to the provider and comes back with a session, and whoever has no role learns why he gets none.
func TestSignOn(t *testing.T) {
	c, p := clustertest.New(t, 1), ssotest.Start(t)
	a := &api{mux: http.NewServeMux(), routes: map[string]*route.Route{}, sessions: &session.Sessions{Cluster: c}, logins: &sso.Logins{State: c.State},
		audit: audit.Open(filepath.Join(t.TempDir(), "audit.log"), audit.Limit)}
	t.Cleanup(func() { a.audit.Close() })
	a.signOn()
	server := httptest.NewTLSServer(a.mux)
	t.Cleanup(server.Close)
	c.Set(t, func(s *state.State) {
		s.Cluster.Authority.Key = "a key"
		_ = s.SetOther("sso", sso.Settings{ControlPlane: true, Issuer: sso.Issuer{ID: p.URL}, Service: sso.Service{Address: server.URL}, OIDC: sso.OIDC{ClientID: ssotest.ClientID, ClientSecret: ssotest.Secret}})
		_ = s.SetOther("ldap_mapping:1", ldap.Mapping{ID: 1, Name: "a", Group: "Team <A>", Roles: []int{2}})
	})
	browser := server.Client()
	browser.Jar, _ = cookiejar.New(nil)                                                        // never fails
	answer, err := browser.Get("https://other.example.com" + sso.LoginPath + `?back=/%3Fa="b`) // which isn't the address that the provider knows
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK || !strings.Contains(string(text), `content="0; url=/?a=&#34;b"`) {
		t.Fatalf("%s, %v: %s", answer.Status, err, text)
	}
	r := httptest.NewRequest(http.MethodGet, server.URL, nil)
	for _, one := range browser.Jar.Cookies(answer.Request.URL) {
		r.AddCookie(one)
	}
	who, err := a.sessions.Of(nil, r)
	if err != nil || who.Name != "alice@example.com" || !who.May(access.UpdateDatabase) || who.May(access.UpdateCluster) {
		t.Errorf("%+v, %v", who, err)
	}
	for name, want := range map[string]string{"alice@example.com": "these groups: others", "bob@example.com": "is a local user"} {
		c.Set(t, func(s *state.State) {
			if s.Cluster.User("bob@example.com") == nil {
				s.AddUser(&state.User{Email: "bob@example.com", Roles: []int{1}})
			}
		})
		w := httptest.NewRecorder()
		if err := a.admit(w, sso.Person{Name: name, Groups: []string{"others"}}); err == nil || !strings.Contains(err.Error(), want) || len(w.Result().Cookies()) > 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}
