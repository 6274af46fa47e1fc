package remote

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestSettings: what is typed becomes the object of the API, and is shown as it was typed.
func TestSettings(t *testing.T) {
	pem := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(pem, []byte("PEM"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		of           *Settings
		words        []string
		secret, want string
		shown        string // a cell of the table
	}{
		{SSO, []string{"issuer=https://a.test/x=y", "ca_cert=" + pem, "scopes=groups,offline", "control_plane=false"}, "s", `{"control_plane":false,"issuer":{"ca_cert":"PEM","id":"https://a.test/x=y"},"oidc":{"client_secret":"s","scopes":["groups","offline"]}}`, "groups,offline"},
		{LDAP, []string{"uris=ldap://a,ldap://b", "user_dn_query=ou=a b,dc=x (&(a=b)(uid=%u)) subtree", "cache_ttl=5"}, "", `{"cache_ttl":5,"uris":["ldap://a","ldap://b"],"user_dn_query":{"base":"ou=a b,dc=x","filter":"(&(a=b)(uid=%u))","scope":"subtree"}}`, "ou=a b,dc=x (&(a=b)(uid=%u)) subtree"},
		{LDAP, []string{"dn_group_query=ou=a"}, "", "dn_group_query: expected a base DN", ""},
		{LDAP, []string{"starttls=perhaps"}, "", "starttls: ", ""},
		{SSO, []string{"client_secret=s"}, "", "invalid setting", ""},
		{SSO, []string{"issuer"}, "", "invalid setting", ""},
	} {
		all, err := test.of.Read(test.words, test.secret)
		text, _ := json.Marshal(all)
		got := string(text)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(strings.ReplaceAll(got, `\u0026`, "&"), test.want) {
			t.Errorf("%q: %s, want %s", test.words, got, test.want)
		}
		if test.shown == "" {
			continue
		}
		var answered map[string]any
		if err := json.Unmarshal(text, &answered); err != nil {
			t.Fatal(err)
		}
		var table strings.Builder
		if err := test.of.Table(answered).Write(&table); err != nil || !strings.Contains(table.String(), test.shown) {
			t.Errorf("%q is shown as\n%s", test.words, &table)
		}
	}
}
