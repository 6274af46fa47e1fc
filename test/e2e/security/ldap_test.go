package security

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/directory/slapdtest"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// ldapSettings returns the CONFIG SET pairs for the directory of the Redis Enterprise course.
func ldapSettings(d *slapdtest.Server) []string {
	return []string{"quorate-ldap-servers", d.URL, "quorate-ldap-bind-dn", slapdtest.Service, "quorate-ldap-bind-password", slapdtest.ServicePassword,
		"quorate-ldap-user-search", slapdtest.Users + " (uid=%u) subtree", "quorate-ldap-group-search", slapdtest.Groups + " (uniqueMember=%D)"}
}

// session connects and logs in, and returns the reply to AUTH.
func session(t *testing.T, addr, name, password string) (*wire.Conn, string) {
	t.Helper()
	conn := connected(t, addr)
	return conn, answered(t, conn, "AUTH", name, password)
}

func answered(t *testing.T, conn *wire.Conn, args ...string) string {
	t.Helper()
	r, err := conn.Do(args...)
	e2e.Must(t, err)
	return string(r.Str)
}

// TestLDAP authenticates the users of a real LDAP directory to a server in plain mode.
func TestLDAP(t *testing.T) {
	t.Parallel()
	d := slapdtest.Start(t)
	alice := d.AddUser("alice", "red<1")
	bob := d.AddUser("bob", "blue")
	d.AddUser("carol", "green")
	admins, readers := d.AddGroup("Db Admins", alice), d.AddGroup("readers", alice, bob)
	c := e2e.StartStandalone(t, "--user", "default on nopass ~* &* +@all", "--user", "admins on ~* &* +@all", "--user", "readers on ~r:* +@read +acl|whoami +ping")
	addr := c.Addr(0)
	groups := fmt.Sprintf(`"%s" admins %s readers`, admins, readers)
	for _, bad := range []struct{ value, want string }{{"", "no way to find users is configured"}, {"uid=%x", "followed by neither"}} {
		err := expectOK(addr, "CONFIG", "SET", "quorate-ldap-servers", d.URL, "quorate-ldap-group-attribute", "memberOf", "quorate-ldap-user-dn", bad.value)
		if err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("a wrong configuration: %v", err)
		}
	}
	e2e.Do(t, connected(t, addr), append([]string{"CONFIG", "SET", "quorate-ldap-groups", groups}, ldapSettings(d)...)...)

	conn, answer := session(t, addr, "alice", "red<1")
	if who := answered(t, conn, "ACL", "WHOAMI"); answer != "OK" || who != "alice" || answered(t, conn, "SET", "k", "v") != "OK" || !strings.Contains(answered(t, conn, "CLIENT", "INFO"), " user=alice ") {
		t.Errorf("alice: %s, %s", answer, who)
	}
	reader, answer := session(t, addr, "bob", "blue")
	if got := answered(t, reader, "GET", "k"); answer != "OK" || !strings.HasPrefix(got, "NOPERM") {
		t.Errorf("bob: %s, %s", answer, got)
	}
	for _, wrong := range [][3]string{{"alice", "blue", "WRONGPASS"}, {"alice", "", "WRONGPASS"}, {"*", "blue", "WRONGPASS"}, {"a b", "blue", "WRONGPASS"}, {"readers", "blue", "WRONGPASS"},
		{"carol", "green", "NOPERM the LDAP directory knows this user"}} {
		if _, answer := session(t, addr, wrong[0], wrong[1]); !strings.HasPrefix(answer, wrong[2]) {
			t.Errorf("%q: %s", wrong, answer)
		}
	}
	if log := string(e2e.Reply(t, addr, "ACL", "LOG", "1").Raw); !strings.Contains(log, "username\r\n$5\r\ncarol\r\n") {
		t.Errorf("ACL LOG has %q", log)
	}
	if users := string(e2e.Reply(t, addr, "ACL", "LIST").Raw); !strings.Contains(users, "readers") || strings.Contains(users, "alice") {
		t.Errorf("ACL LIST has %s", users)
	}
	program, err := harness.Binary()
	e2e.Must(t, err)
	for _, try := range []struct{ name, password, want string }{
		{"alice", "red<1", "ok  roles that follow      admins readers"}, {"alice", "blue", "no  password right         Invalid Credentials"},
		{"bob", "blue", "ok  roles that follow      readers"}, {"dave", "x", "no  user found             no entry below"}, {"admins", "x", "admins is also an ACL user on this server"},
	} {
		out, err := e2e.RunTool(try.password+"\n", program, "ldap", "test", try.name, "-p", e2e.Port(c, 0))
		if !strings.Contains(out, try.want) || (err == nil) != strings.HasPrefix(try.want, "ok") {
			t.Errorf("quorate ldap test %s: %v\n%s", try.name, err, out)
		}
	}
	// A session's permissions follow changes to the group mapping and to the mapped ACL users.
	e2e.Do(t, connected(t, addr), "ACL", "SETUSER", "readers", "~*")
	if got := answered(t, reader, "GET", "k"); got != "v" {
		t.Errorf("after ACL SETUSER: %s", got)
	}
	if got := answered(t, conn, "CONFIG", "SET", "quorate-ldap-groups", readers+" readers"); got != "OK" {
		t.Errorf("alice gives up her rights: %s", got)
	}
	if got := answered(t, conn, "SET", "k", "w"); !strings.HasPrefix(got, "NOPERM") {
		t.Errorf("alice isn't an administrator any more: %s", got)
	}
	// A directory outage affects neither local users nor users who logged in recently.
	d.Stop()
	if _, answer := session(t, addr, "bob", "blue"); answer != "OK" {
		t.Errorf("without the directory, bob: %s", answer)
	}
	if _, answer := session(t, addr, "carol", "x"); !strings.HasPrefix(answer, "TRYAGAIN") {
		t.Errorf("without the directory, carol: %s", answer)
	}
	if got := e2e.Text(t, addr, "PING"); got != "PONG" {
		t.Error(got)
	}
	e2e.Do(t, connected(t, addr), "CONFIG", "SET", "quorate-ldap-servers", "")
	e2e.Eventually(t, "who has come by the directory is disconnected", func() error {
		if _, err := reader.Do("PING"); err == nil {
			return errors.New("bob is still there")
		}
		return nil
	})
}

// TestLDAPInCluster checks that all nodes accept the same users, and that only the nodes know the
// service account's password.
func TestLDAPInCluster(t *testing.T) {
	t.Parallel()
	d := slapdtest.Start(t)
	readers := d.AddGroup("readers", d.AddUser("alice", "red"))
	c := e2e.StartLoopbackCluster(t, "--masterauth", "between nodes")
	e2e.Must(t, errors.Join(expectOK(c.Addr(0), "ACL", "SETUSER", "readers", "on", "~*", "+@read", "+acl|whoami", "+config|get"),
		expectOK(c.Addr(1), append([]string{"CONFIG", "SET", "quorate-ldap-groups", readers + " readers"}, ldapSettings(d)...)...)))
	everywhere := func() {
		t.Helper()
		for i := range c.Len() {
			conn, answer := session(t, c.Addr(i), "alice", "red")
			if who := answered(t, conn, "ACL", "WHOAMI"); answer != "OK" || who != "alice" {
				t.Errorf("node %d: %s, %s", i, answer, who)
			}
			if secret, err := conn.Do("CONFIG", "GET", "quorate-ldap-bind-password"); err != nil || string(secret.Elems[1].Str) != "" {
				t.Errorf("node %d shows the password of the service account: %v, %v", i, secret, err)
			}
		}
	}
	everywhere()
	// Changing masterauth re-encrypts the password, also for a node that was offline.
	e2e.Must(t, c.Terminate(2))
	e2e.Must(t, expectOK(c.Addr(0), "CONFIG", "SET", "masterauth", "another one"))
	e2e.Must(t, c.Restart(2))
	e2e.Must(t, c.WaitReady(t.Context()))
	everywhere()
	if got := e2e.Reply(t, c.Addr(2), "CONFIG", "GET", "quorate-ldap-bind-password").Elems[1].Str; string(got) != slapdtest.ServicePassword {
		t.Errorf("an administrator sees %s", got)
	}
}

// expectOK sends a command whose reply must be OK.
func expectOK(addr string, args ...string) error {
	r, err := e2e.Ask(addr, args...)
	if err == nil && string(r.Str) != "OK" {
		err = fmt.Errorf("%s: %s", args[:2], r.Str)
	}
	return err
}

func connected(t *testing.T, addr string) *wire.Conn {
	t.Helper()
	conn, err := wire.Dial(t.Context(), addr, e2e.ReplyTimeout)
	e2e.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
