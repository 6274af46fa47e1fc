package directory

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/directory/slapdtest"
	"github.com/quorate/quorate/test/poll"
)

// searching is how the course configures a directory.
func searching(s *slapdtest.Server) Config {
	return Config{Servers: []string{s.URL}, BindDN: slapdtest.Service, BindPassword: slapdtest.ServicePassword,
		UserSearch: Search{Base: slapdtest.Users, Filter: "(uid=%u)"}, GroupSearch: Search{Base: slapdtest.Groups, Filter: "(uniqueMember=%D)"}}
}

func open(t *testing.T, c Config) *Directory {
	t.Helper()
	d, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// trust returns a configuration for the directory's CA.
func trust(t *testing.T, s *slapdtest.Server) *tls.Config {
	t.Helper()
	text, err := os.ReadFile(s.CA)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(text)
	return &tls.Config{RootCAs: pool}
}

// odd are names that mean something to a filter, a DN, a template or a page.
var odd = []string{"a*", "*", "a)(uid=*", `a\b"c`, "a,ou=x+b", "%u%D%%", "<b>&amp;", "line\nbreak", " a ", "#a", "Jürgen", "x=y;z", "nul\x00"}

// TestLogins has users log in by each way to find them and their groups.
func TestLogins(t *testing.T) {
	s := slapdtest.Start(t)
	alice, bob := s.AddUser("alice", "red<1"), s.AddUser("bob", "red")
	admins := s.AddGroup("Db Admins", alice)
	readers := s.AddGroup("readers", alice, bob)
	for _, name := range odd {
		if strings.Contains(name, "\x00") {
			continue // slapd takes no such value
		}
		s.AddGroup("of "+name, s.AddUser(name, "secret "+name))
	}
	template := func(c *Config) { c.UserDN, c.UserSearch = "uid=%u,"+slapdtest.Users, Search{} }
	byAttribute := func(c *Config) { c.GroupAttribute, c.GroupSearch = "memberof", Search{} }
	for name, change := range map[string]func(*Config){
		"search":                 func(*Config) {},
		"template":               template,
		"attribute":              byAttribute,
		"template and attribute": func(c *Config) { template(c); byAttribute(c) },
		"without an account":     func(c *Config) { template(c); byAttribute(c); c.BindDN, c.BindPassword = "", "" },
		"filter without parentheses": func(c *Config) {
			c.UserSearch.Filter, c.GroupSearch.Filter = "uid=%u", "uniqueMember=%D"
		},
		"STARTTLS": func(c *Config) { c.StartTLS, c.TLS = true, trust(t, s) },
		"LDAPS":    func(c *Config) { c.Servers, c.TLS = []string{s.SecureURL}, trust(t, s) },
	} {
		t.Run(name, func(t *testing.T) {
			c := searching(s)
			change(&c)
			d := open(t, c)
			groups, err := d.Authenticate(t.Context(), "alice", "red<1")
			slices.Sort(groups)
			if err != nil || len(groups) != 2 || !SameGroup(groups[0], admins) || !SameGroup(groups[1], readers) {
				t.Errorf("alice: %q, %v", groups, err)
			}
			if groups, err = d.Authenticate(t.Context(), "bob", "red"); err != nil || len(groups) != 1 {
				t.Errorf("bob: %q, %v", groups, err)
			}
			for _, wrong := range [][2]string{{"alice", "red"}, {"alice", ""}, {"", "red"}, {"", ""}, {"carol", "red"}, {"alice", "red<1 "}, {"*", "red"}, {"a*", "red<1"},
				{"alice)(uid=alice", "red<1"}, {"nul\x00", "x"}, {"\xff", "x"}, {strings.Repeat("a", maxName+1), "red"}} {
				if groups, err := d.Authenticate(t.Context(), wrong[0], wrong[1]); !errors.Is(err, ErrWrong) || groups != nil {
					t.Errorf("%.40q: %q, %v", wrong, groups, err)
				}
			}
			for _, name := range odd[:len(odd)-1] {
				groups, err := d.Authenticate(t.Context(), name, "secret "+name)
				if err != nil || len(groups) != 1 || !SameGroup(groups[0], "cn="+ldap.EscapeDN("of "+name)+","+slapdtest.Groups) {
					t.Errorf("%q: %q, %v", name, groups, err)
				}
			}
		})
	}
}

// results are a report as lines.
func results(all []Result) (lines []string) {
	for _, r := range all {
		line := "no "
		if r.OK {
			line = "ok "
		}
		lines = append(lines, line+r.Step.String()+": "+r.Text)
	}
	return lines
}

// TestReport: a test names the step that fails, and what the directory has said.
func TestReport(t *testing.T) {
	s := slapdtest.Start(t)
	alice := s.AddUser("alice", "red")
	s.AddUser("bob", "red")
	s.Add("uid=bob,"+slapdtest.Groups, "objectClass", "inetOrgPerson", "uid", "bob", "cn", "b", "sn", "b")
	admins := s.AddGroup("admins", alice)
	s.Add("ou=elsewhere,"+slapdtest.Base, "objectClass", "referral", "objectClass", "extensibleObject", "ou", "elsewhere", "ref", "ldap://other.test/ou=users")
	s.Add("uid=nobody,"+slapdtest.Users, "objectClass", "inetOrgPerson", "uid", "nobody", "cn", "n", "sn", "n")
	roles := func(groups []string) []string {
		return RolesOf([]Mapping{{strings.ToUpper(admins), "admin"}, {"cn=x", "x"}}, groups)
	}
	down := "ldap://127.0.0.1:1"
	for _, c := range []struct {
		name, user, password string
		change               func(*Config)
		steps                int
		want                 string // in the last line
	}{
		{"all is well", "alice", "red", nil, 6, "ok roles that follow: admin"},
		{"another server is down", "alice", "red", func(c *Config) { c.Servers = []string{down, s.URL} }, 6, "ok roles that follow: admin"},
		{"no server", "alice", "red", func(c *Config) { c.Servers = []string{down} }, 1, "no server reached: " + down + ": dial tcp 127.0.0.1:1: connect: connection refused"},
		{"two that are down", "alice", "red", func(c *Config) { c.Servers = []string{down, "ldap://127.0.0.1:2"} }, 1, "no server reached: none of 2 servers answers; " + down},
		{"a stranger's certificate", "alice", "red", func(c *Config) { c.StartTLS = true }, 1, "certificate signed by unknown authority"},
		{"the account's password", "alice", "red", func(c *Config) { c.BindPassword = "x" }, 2, "no service account bound: " + s.URL + ": Invalid Credentials"},
		{"the base", "alice", "red", func(c *Config) { c.UserSearch.Base = "ou=people," + slapdtest.Base }, 3, "no user found: " + s.URL + ": No Such Object"},
		{"a referral", "alice", "red", func(c *Config) { c.UserSearch.Base = "ou=elsewhere," + slapdtest.Base }, 3, "refers to another server, ldap://other.test"},
		{"somebody twice", "bob", "red", func(c *Config) { c.UserSearch.Base = slapdtest.Base }, 3, "more than one entry"},
		{"nobody", "carol", "red", nil, 3, "no user found: no entry below " + slapdtest.Users + " matches (uid=carol)"},
		{"wrong", "alice", "blue", nil, 4, "no password right: Invalid Credentials"},
		{"without a password", "alice", "", nil, 6, "ok roles that follow: admin"},
		{"nobody without a password", "carol", "", nil, 3, "no user found"},
		{"no password", "nobody", "x", nil, 4, "no password right: Invalid Credentials"},
		{"the groups' base", "alice", "red", func(c *Config) { c.GroupSearch.Base = "ou=x" }, 5, "no groups found: "},
		{"no group", "alice", "red", func(c *Config) { c.GroupSearch.Filter = "(owner=%D)" }, 6, "no roles that follow: none"},
		{"no name", "", "red", nil, 1, "invalid user name"},
	} {
		conf := searching(s)
		if c.change != nil {
			c.change(&conf)
		}
		all := open(t, conf).Test(t.Context(), c.user, c.password, roles)
		lines := results(all)
		if Passed(all) != strings.HasPrefix(c.want, "ok roles") {
			t.Errorf("%s: passed: %v", c.name, Passed(all))
		}
		if len(lines) != c.steps || !strings.Contains(lines[len(lines)-1], c.want) || strings.Contains(strings.Join(lines, ""), conf.BindPassword+" ") {
			t.Errorf("%s: want %d steps and %q:\n%s", c.name, c.steps, c.want, strings.Join(lines, "\n"))
		}
	}
}

// TestCache: a login that was right needs no directory for a while, and one that was wrong is asked again soon.
func TestCache(t *testing.T) {
	s := slapdtest.Start(t)
	s.AddUser("alice", "red")
	c := searching(s)
	c.CacheFor = time.Hour
	d := open(t, c)
	login := func(password string) error {
		_, err := d.Authenticate(t.Context(), "alice", password)
		return err
	}
	if err := errors.Join(login("red"), login("red")); err != nil {
		t.Fatal(err)
	}
	if err := login("blue"); !errors.Is(err, ErrWrong) {
		t.Fatal(err)
	}
	s.Do(func(c *ldap.Conn) error {
		r := ldap.NewModifyRequest("uid=alice,"+slapdtest.Users, nil)
		r.Replace("userPassword", []string{"blue"})
		return c.Modify(r)
	})
	if err := login("red"); err != nil {
		t.Errorf("a login of a moment ago: %v", err)
	}
	for _, l := range d.logins {
		if errors.Is(l.err, ErrWrong) {
			if time.Until(l.expires) > rejectionTTL {
				t.Errorf("a wrong login stays wrong for %s", time.Until(l.expires))
			}
			l.expires = time.Now() // its time is over
		}
	}
	if err := login("blue"); err != nil {
		t.Errorf("the new password: %v", err)
	}
	s.Stop()
	if err := login("blue"); err != nil {
		t.Errorf("without the directory: %v", err)
	}
	if err := login("green"); err == nil || errors.Is(err, ErrWrong) {
		t.Errorf("another password without the directory: %v", err)
	}
	for _, l := range d.logins {
		l.expires = time.Now()
	}
	if err := login("blue"); err == nil || errors.Is(err, ErrWrong) {
		t.Errorf("behind the cache's time: %v", err)
	}
	s.Run()
	poll.True(t, 10*time.Second, "the restarted directory is used", func() bool {
		return login("blue") == nil
	})
}

// TestConfig refuses what can't work, in words that say what to mend.
func TestConfig(t *testing.T) {
	good := Config{Servers: []string{"ldap://a"}, UserDN: "uid=%u,dc=x"}
	if err := good.Check(); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*Config){
		"no server is configured":          func(c *Config) { c.Servers = nil },
		"invalid server: expected":         func(c *Config) { c.Servers = []string{"http://a"} },
		"invalid server: expected ":        func(c *Config) { c.Servers = []string{"ldap://a/dc=x"} },
		"listed twice":                     func(c *Config) { c.Servers = []string{"ldap://a", "ldap://a"} },
		"STARTTLS applies only to ldap://": func(c *Config) { c.Servers, c.StartTLS = []string{"ldaps://a"}, true },
		"needs a DN and a password":        func(c *Config) { c.BindDN = "cn=x" },
		"invalid DN":                       func(c *Config) { c.BindDN, c.BindPassword = "x", "x" },
		"no way to find users":             func(c *Config) { c.UserDN = "" },
		"for users, not both":              func(c *Config) { c.UserSearch.Filter = "(uid=%u)" },
		"the same for every user":          func(c *Config) { c.UserDN = "uid=u,dc=x" },
		"followed by neither % nor u":      func(c *Config) { c.UserDN = "uid=%u,dc=%D" },
		"invalid filter":                   func(c *Config) { c.UserDN, c.UserSearch = "", Search{Filter: "(uid=%u"} },
		"invalid scope":                    func(c *Config) { c.UserDN, c.UserSearch = "", Search{Filter: "uid=%u", Scope: "all"} },
		"invalid attribute name":           func(c *Config) { c.GroupAttribute = "member of" },
		"for groups, not both":             func(c *Config) { c.GroupAttribute, c.GroupSearch.Base = "a", "dc=x" },
		"has no %u and no %D":              func(c *Config) { c.GroupSearch = Search{Filter: "(cn=x)"} },
		"followed by neither % nor u nor":  func(c *Config) { c.GroupSearch = Search{Filter: "(cn=%x)"} },
	} {
		c := good
		change(&c)
		if err := c.Check(); err == nil || !strings.Contains(err.Error(), strings.TrimSpace(want)) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestRoles compares groups as directories do.
func TestRoles(t *testing.T) {
	m := []Mapping{{"cn=Db Admins,ou=groups,dc=x", "admin"}, {"cn=a,dc=x", "reader"}, {"cn=b,dc=x", "reader"}, {"staff", "other"}}
	for _, c := range []struct {
		groups []string
		want   string
	}{
		{nil, ""}, {[]string{"cn=db admins, OU=Groups, dc=x"}, "admin"}, {[]string{"cn=b,dc=x", "cn=a,dc=x"}, "reader"}, {[]string{"Staff"}, "other"},
		{[]string{"cn=a,dc=x,dc=y", "cn=Db,dc=x", "admin", `cn=Db Admins\,ou=groups,dc=x`}, ""}, {[]string{`cn=Db\20Admins,ou=groups,dc=x`}, "admin"},
	} {
		if got := strings.Join(RolesOf(m, c.groups), " "); got != c.want {
			t.Errorf("%q: %q, want %q", c.groups, got, c.want)
		}
	}
}

// TestGivingUp: a login that nobody waits for ends, and leaves nothing.
func TestGivingUp(t *testing.T) {
	l := silent(t)
	d := open(t, Config{Servers: []string{l}, UserDN: "uid=%u,dc=x", Timeout: time.Hour})
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(20*time.Millisecond, cancel)
	if _, err := d.Authenticate(ctx, "alice", "red"); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	poll.NoError(t, 10*time.Second, "all logins have ended", func() error {
		d.mu.Lock()
		left, kept := d.waiting, len(d.logins)
		d.mu.Unlock()
		if left+kept+len(d.conns) == 0 {
			return nil
		}
		return fmt.Errorf("%d logins wait, %d are kept", left, kept)
	})
}
