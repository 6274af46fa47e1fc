package sso_test // what the cluster in memory is made of may import package sso

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/sso/ssotest"
	"github.com/quorate/quorate/manager/state"
)

// TestSettings: a request changes what it names, only administrators may, and nobody gets the secret again.
func TestSettings(t *testing.T) {
	c, p := clustertest.New(t, 1), ssotest.Start(t)
	c.Set(t, func(s *state.State) { s.Cluster.Authority.Key = "a key" })
	ask := func(role access.Management, request, body, want string) {
		t.Helper()
		got, err := routetest.Ask(t, sso.Routes(c), c.State(), role, request, body)
		if p, ok := errors.AsType[*state.Problem](err); ok {
			got = p.Code
		} else if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s %s by %s: %s, want %s", request, body, role, got, want)
		}
	}
	ask(access.Admin, "GET /v1/cluster/sso", "", "{}")
	ask(access.Admin, "POST /v1/cluster/sso/test", "", "sso_not_configured")
	good := fmt.Sprintf(`{"issuer":{"id":%q},"oidc":{"client_id":"quorate","client_secret":%q}}`, p.URL, ssotest.Secret)
	ask(access.UserManager, "PUT /v1/cluster/sso", good, "unauthorized_action")
	for body, want := range map[string]string{
		`{}`: "missing_field", `{"issuer":{"id":"http://elsewhere.test"},"oidc":{"client_id":"x"}}`: "invalid_param", `{"protocol":"saml2"}`: "invalid_param", `{"enforce":true}`: "unknown field",
		strings.Replace(good, "{", `{"service":{"address":"https://a.test/b"},`, 1): "invalid_param", strings.Replace(good, `"id"`, `"ca_cert":"x","id"`, 1): "invalid_param",
	} {
		ask(access.Admin, "PUT /v1/cluster/sso", body, want)
	}
	ask(access.Admin, "PUT /v1/cluster/sso?dry_run", good, `"client_secret":"***"`)
	ask(access.Admin, "GET /v1/cluster/sso", "", "{}")
	ask(access.Admin, "PUT /v1/cluster/sso", good, `"callback_url":"https://cluster.local:8443/v1/cluster/sso/callback"`)
	shown, err := routetest.Ask(t, sso.Routes(c), c.State(), access.UserManager, "GET /v1/cluster/sso", "")
	if err != nil || strings.Contains(shown, ssotest.Secret) {
		t.Errorf("%s, %v", shown, err)
	}
	ask(access.Admin, "PUT /v1/cluster/sso", strings.Replace(shown, `"scopes":[]`, `"scopes":["groups"]`, 1), `"scopes":["groups"]`) // as a form sends it back
	if got := sso.Of(c.State()); got.OIDC.ClientSecret != ssotest.Secret || got.Service.Callback != "" {
		t.Errorf("%+v", got)
	}

	steps := func(want string) {
		t.Helper()
		text, err := routetest.Ask(t, sso.Routes(c), c.State(), access.Admin, "POST /v1/cluster/sso/test", "")
		var said struct{ Steps []ldap.Result }
		if err = errors.Join(err, json.Unmarshal([]byte(text), &said)); err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, one := range said.Steps {
			got += map[bool]string{true: "+"}[one.OK] + map[bool]string{true: "."}[one.Skipped] + map[bool]string{true: "-"}[!one.OK && !one.Skipped]
		}
		if got != want {
			t.Errorf("the steps are %s, want %s: %s", got, want, text)
		}
	}
	steps("+++-.")
	c.Set(t, func(s *state.State) {
		if err := s.SetOther("ldap_mapping:1", ldap.Mapping{ID: 1, Name: "a", Group: "admins", Roles: []int{1}}); err != nil {
			t.Error(err)
		}
	})
	steps("++++.")
	ask(access.Admin, "PUT /v1/cluster/sso", `{"oidc":{"client_secret":"wrong"}}`, "")
	steps("++-..")
	p.Close()
	steps("-....")
	ask(access.Admin, "DELETE /v1/cluster/sso", "", "{}")
	ask(access.Admin, "GET /v1/cluster/sso", "", "{}")

	events, err := c.Events(t.Context(), 100, time.Time{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if log := fmt.Sprint(events); strings.Contains(log, ssotest.Secret) || !strings.Contains(log, "scopes groups, was -") || !strings.Contains(log, "client_secret changed") {
		t.Errorf("the log has %s", log)
	}
}
