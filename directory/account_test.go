package directory

import (
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/directory/slapdtest"
)

// addReference makes subtree searches from the base return a continuation reference, as those of
// Active Directory do.
func addReference(s *slapdtest.Server) {
	s.Add("ou=zones,"+slapdtest.Base, "objectClass", "referral", "objectClass", "extensibleObject", "ou", "zones", "ref", "ldap://127.0.0.1:1/ou=zones")
}

// TestContinuationReferences expects a search that returns only references to count as empty.
func TestContinuationReferences(t *testing.T) {
	s := slapdtest.Start(t)
	s.AddUser("bob", "blue")
	addReference(s)
	conf := searching(s)
	conf.UserSearch.Base, conf.GroupSearch.Base = slapdtest.Base, slapdtest.Base
	d := open(t, conf)
	if _, err := d.Authenticate(t.Context(), "carol", "red"); !errors.Is(err, ErrWrong) {
		t.Errorf("an unknown name: %v", err)
	}
	if groups, err := d.Authenticate(t.Context(), "bob", "blue"); err != nil || len(groups) > 0 {
		t.Errorf("a user without groups: %q, %v", groups, err)
	}
	for _, name := range []string{"carol", "bob"} {
		report := strings.Join(results(d.Test(t.Context(), name, "", func([]string) []string { return nil })), "\n")
		if strings.Count(report, "not followed: ldap://127.0.0.1:1/ou=zones") != 1 {
			t.Errorf("the report does not show the reference once:\n%s", report)
		}
	}
}

// withAccountNames returns the URL of a proxy that replaces the names of binds by DNs.
func withAccountNames(t *testing.T, s *slapdtest.Server, dns map[string]string) string {
	return serve(t, func(client net.Conn) {
		server, err := net.Dial("tcp", strings.TrimPrefix(s.URL, "ldap://"))
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }() // ends with either connection
		for {
			p, err := ber.ReadPacket(client)
			if err != nil {
				return
			}
			if op := p.Children[1]; op.Tag == ldap.ApplicationBindRequest && dns[op.Children[1].Data.String()] != "" {
				bind, id := ber.Encode(op.ClassType, op.TagType, op.Tag, nil, ""), p.Children[0]
				bind.AppendChild(op.Children[0])
				bind.AppendChild(ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, dns[op.Children[1].Data.String()], ""))
				bind.AppendChild(op.Children[2])
				p = ber.NewSequence("")
				p.AppendChild(id)
				p.AppendChild(bind)
			}
			if _, err := server.Write(p.Bytes()); err != nil {
				return
			}
		}
	})
}

// TestAccountNames logs in with the bind names of Active Directory.
func TestAccountNames(t *testing.T) {
	s := slapdtest.Start(t)
	add := func(name, password, principal string) string {
		dn := "uid=" + name + "," + slapdtest.Users
		s.Add(dn, "objectClass", "inetOrgPerson", "objectClass", "extensibleObject", "uid", name, "cn", name, "sn", name, "userPassword", password,
			"sAMAccountName", name, "userPrincipalName", principal)
		return dn
	}
	alice, bob := add("alice", "red", "a.smith@corp.example"), add("bob", "blue", "bob@corp.example")
	admins := s.AddGroup("admins", alice, bob)
	addReference(s)
	url := withAccountNames(t, s, map[string]string{
		"svc@corp.example": slapdtest.Service, `CORP\svc`: slapdtest.Service,
		"a.smith@corp.example": alice, "alice@corp.example": alice, `CORP\alice`: alice,
		`CORP\bob`: s.AddUser("namesake", "green"), // the server picks another entry than the search
	})
	for _, c := range []struct {
		service, template, name, password string
		right                             bool
	}{
		{"svc@corp.example", "", "alice", "red", true},
		{"svc@corp.example", "%u@corp.example", "a.smith", "red", true},
		{"svc@corp.example", "%u@corp.example", "alice", "red", true},
		{`CORP\svc`, `CORP\%u`, "alice", "red", true},
		{"", "%u@corp.example", "alice", "red", true},
		{"", "%u@corp.example", "alice", "blue", false},
		{"", "%u@corp.example", "carol", "red", false},
		{"", "%u@corp.example", "alice@corp.example", "red", false},
		{`CORP\svc`, `CORP\%u`, "bob", "green", false},
	} {
		for _, byAttribute := range []bool{true, c.service == ""} { // only the service account may search groups
			conf := searching(s)
			conf.Servers, conf.BindDN = []string{url}, c.service
			if c.service == "" {
				conf.BindPassword = ""
			}
			if c.template != "" {
				conf.UserDN, conf.UserSearch = c.template, Search{}
			}
			if byAttribute {
				conf.GroupAttribute, conf.GroupSearch = "memberOf", Search{}
			}
			groups, err := open(t, conf).Authenticate(t.Context(), c.name, c.password)
			if c.right && (err != nil || !slices.Equal(groups, []string{admins})) || !c.right && !errors.Is(err, ErrWrong) {
				t.Errorf("%+v, by attribute %v: %q, %v", c, byAttribute, groups, err)
			}
		}
	}
}
