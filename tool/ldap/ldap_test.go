package ldap

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/directory/slapdtest"
)

// TestFromFile tests what a file says, before there is a server.
func TestFromFile(t *testing.T) {
	d := slapdtest.Start(t)
	group := d.AddGroup("Db Admins", d.AddUser("alice", "red"))
	path := filepath.Join(t.TempDir(), "redis.conf")
	lines := fmt.Sprintf("quorate-ldap-servers %s\nquorate-ldap-starttls yes\nquorate-ldap-ca-cert %s\nquorate-ldap-user-dn uid=%%u,%s\nquorate-ldap-group-attribute memberOf\n"+
		"quorate-ldap-groups \"%s\" admins\nuser local on nopass\n", d.URL, d.CA, slapdtest.Users, group)
	if err := os.WriteFile(path, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := FromFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, password, want string
		ok                   bool
	}{
		{"alice", "red", "ok  roles that follow      admins", true},
		{"alice", "blue", "no  password right         Invalid Credentials", false},
		{"local", "red", "local is also an ACL user on this server", false},
	} {
		var out strings.Builder
		if err := s.Test(t.Context(), c.name, c.password, &out); (err == nil) != c.ok || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: %v\n%s", c.name, err, &out)
		}
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if s, err = FromFile(path); err != nil {
		t.Fatal(err)
	}
	if err := s.Test(t.Context(), "alice", "red", nil); err == nil || !strings.Contains(err.Error(), "no LDAP directory is configured") {
		t.Error(err)
	}
}

// TestHiddenPassword: a user who may not see the service account's password is told so, and not that it is wrong.
func TestHiddenPassword(t *testing.T) {
	_, err := read(map[string]string{"quorate-ldap-bind-dn": "cn=x", "quorate-ldap-bind-password": ""})
	if err == nil || !strings.Contains(err.Error(), "visible only to users who may set it") {
		t.Error(err)
	}
}
