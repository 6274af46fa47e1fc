// Package slapdtest runs an LDAP server for tests. It starts OpenLDAP's slapd with a database in a
// temporary directory, and skips the test if slapd is not installed.
package slapdtest

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/certs/certtest"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/ports"
)

// The entries of every test directory. Service may search it, and Manager may change it.
const (
	Base            = "dc=ldap-demo,dc=test"
	Users           = "ou=users," + Base
	Groups          = "ou=groups," + Base
	Service         = "cn=service," + Base
	ServicePassword = "service-secret"
	Manager         = "cn=manager," + Base
	ManagerPassword = "manager-secret"
)

const configuration = `include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
attributetype ( 1.2.840.113556.1.4.221 NAME 'sAMAccountName' SUP name )
attributetype ( 1.2.840.113556.1.4.656 NAME 'userPrincipalName' SUP name )
attributetype ( 1.1.2.1.1 NAME 'defaultNamingContext' SUP distinguishedName )
rootDSE %[1]s/root.ldif
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload memberof
pidfile %[1]s/pid
TLSCACertificateFile %[1]s/ca.crt
TLSCertificateFile %[1]s/server.crt
TLSCertificateKeyFile %[1]s/server.key
access to dn.base="" by * read
database mdb
suffix "%[2]s"
rootdn "%[3]s"
rootpw %[4]s
directory %[1]s
dbnosync
overlay memberof
memberof-group-oc groupOfUniqueNames
memberof-member-ad uniqueMember
access to attrs=userPassword by anonymous auth by * none
access to dn.base="%[2]s" by dn.exact="%[5]s" read by users search by * none
access to * by dn.exact="%[5]s" read by self read by * none
`

// Server is a slapd process that runs until its test ends or Stop is called.
type Server struct {
	URL, SecureURL string // for ldap:// and ldaps://
	CA             string // the file of the CA that issued the server's certificate

	t       testing.TB
	program string
	dir     string
	slapd   *exec.Cmd     // nil while stopped
	ended   chan struct{} // closed when the process exits
}

// Start starts a directory with a service account and no users. It skips the test if slapd is not
// installed.
func Start(t testing.TB) *Server {
	t.Helper()
	return StartAt(t, "localhost")
}

// StartAt is like Start, but listens on the given local address, for clients in another network
// namespace.
func StartAt(t testing.TB, host string) *Server {
	t.Helper()
	program, err := find("slapd")
	if err != nil {
		t.Skip("there is no slapd: apt-get install slapd")
	}
	free, err := ports.Free(2, 0)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{t: t, program: program, dir: t.TempDir(),
		URL: "ldap://" + host + ":" + strconv.Itoa(free[0]), SecureURL: "ldaps://" + host + ":" + strconv.Itoa(free[1])}
	s.CA = filepath.Join(s.dir, "ca.crt")
	ca := certtest.NewCA("directory", certtest.Leaf{})
	text := fmt.Appendf(nil, configuration, s.dir, Base, Manager, ManagerPassword, Service)
	if err := errors.Join(ca.Write(s.dir), ca.IssueTo(s.dir, "server", certtest.Leaf{Hosts: []string{"localhost"}}),
		os.WriteFile(filepath.Join(s.dir, "root.ldif"), []byte("dn:\ndefaultNamingContext: "+Base+"\n"), 0o600), // as in Active Directory
		os.WriteFile(filepath.Join(s.dir, "slapd.conf"), text, 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	s.Run()
	s.Add(Base, "objectClass", "dcObject", "objectClass", "organization", "o", "Demo", "dc", "ldap-demo")
	s.Add(Users, "objectClass", "organizationalUnit", "ou", "users")
	s.Add(Groups, "objectClass", "organizationalUnit", "ou", "groups")
	s.Add(Service, "objectClass", "organizationalRole", "objectClass", "simpleSecurityObject", "cn", "service", "userPassword", ServicePassword)
	return s
}

// find locates a program in PATH or in /usr/sbin, which only root's PATH usually includes.
func find(name string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	return exec.LookPath("/usr/sbin/" + name)
}

// Run starts the process, or restarts it after Stop, and waits until it accepts connections.
func (s *Server) Run() {
	s.t.Helper()
	local := strings.NewReplacer("localhost", "127.0.0.1")
	slapd := exec.Command(s.program, "-d", "0", "-f", filepath.Join(s.dir, "slapd.conf"), "-h", local.Replace(s.URL+" "+s.SecureURL))
	log, ended := &bytes.Buffer{}, make(chan struct{})
	slapd.Stdout, slapd.Stderr = log, log
	if err := slapd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.slapd, s.ended = slapd, ended
	go func() { _ = slapd.Wait(); close(ended) }() // ends with the process
	poll.NoError(s.t, 20*time.Second, "slapd accepts connections", func() error {
		c, err := net.Dial("tcp", strings.TrimPrefix(local.Replace(s.URL), "ldap://"))
		if err == nil {
			_ = c.Close()
			return nil
		}
		select {
		case <-ended:
			s.t.Fatalf("slapd has ended: %s", log)
		default:
		}
		return fmt.Errorf("slapd doesn't answer: %v", err)
	})
}

// Stop ends the process.
func (s *Server) Stop() {
	if s.slapd == nil {
		return
	}
	_ = s.slapd.Process.Kill() // Its data is disposable, and it may have exited already.
	<-s.ended
	s.slapd = nil
}

// Do calls what with a connection that is bound as Manager.
func (s *Server) Do(what func(*ldap.Conn) error) {
	s.t.Helper()
	c, err := ldap.DialURL(s.URL)
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	if err := errors.Join(c.Bind(Manager, ManagerPassword), what(c)); err != nil {
		s.t.Fatal(err)
	}
}

// Add creates an entry. pairs holds alternating attribute names and values.
func (s *Server) Add(dn string, pairs ...string) {
	s.t.Helper()
	r := ldap.NewAddRequest(dn, nil)
	values := map[string][]string{}
	for i := 0; i < len(pairs); i += 2 {
		values[pairs[i]] = append(values[pairs[i]], pairs[i+1])
	}
	for name, all := range values {
		r.Attribute(name, all)
	}
	s.Do(func(c *ldap.Conn) error { return c.Add(r) })
}

// AddUser creates a user and returns its DN.
func (s *Server) AddUser(name, password string) string {
	s.t.Helper()
	dn := "uid=" + ldap.EscapeDN(name) + "," + Users
	s.Add(dn, "objectClass", "inetOrgPerson", "uid", name, "cn", name, "sn", name, "userPassword", password)
	return dn
}

// AddGroup creates a group with the given member DNs, and returns its DN.
func (s *Server) AddGroup(name string, members ...string) string {
	s.t.Helper()
	pairs := []string{"objectClass", "groupOfUniqueNames", "cn", name}
	for _, m := range members {
		pairs = append(pairs, "uniqueMember", m)
	}
	dn := "cn=" + ldap.EscapeDN(name) + "," + Groups
	s.Add(dn, pairs...)
	return dn
}
