package state

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/certs/certtest"
)

// TestIdentity: a certificate that clients would refuse, or that can't be shown, is found out before anybody sees it.
func TestIdentity(t *testing.T) {
	ca := certtest.NewCA("an authority", certtest.Leaf{})
	issue := func(l certtest.Leaf) *Identity {
		cert, key := ca.Issue("redis", l)
		return &Identity{Certificate: string(cert), Key: string(key)}
	}
	now := time.Now()
	good, other := issue(certtest.Leaf{Hosts: []string{"a.test", "b.test"}}), issue(certtest.Leaf{Hosts: []string{"*.test"}})
	for name, c := range map[string]struct {
		i    *Identity
		want string
	}{
		"good": {good, ""}, "another key": {&Identity{good.Certificate, other.Key}, "private key does not match"}, "no key": {&Identity{Certificate: good.Certificate}, "invalid certificate or key"},
		"old": {issue(certtest.Leaf{Until: now.Add(-time.Minute)}), "expired on"}, "nothing": {&Identity{}, "invalid certificate or key"},
		"a passphrase": {&Identity{good.Certificate, strings.ReplaceAll(good.Key, "PRIVATE", "ENCRYPTED PRIVATE")}, "passphrase"},
	} {
		_, problem := c.i.Leaf(now)
		if (problem == nil) != (c.want == "") || problem != nil && !strings.Contains(problem.Text, c.want) {
			t.Errorf("%s: %v", name, problem)
		}
	}
	was, _ := good.Leaf(now)
	wide, _ := other.Leaf(now)
	if name := Missing(was, wide); name != "" {
		t.Errorf("*.test isn't good for %s", name)
	}
	if name := Missing(wide, was); name != "*.test" {
		t.Errorf("a.test and b.test lack %q", name)
	}
	if until := good.Ends(); until.Sub(now) < 23*time.Hour || !(&Identity{}).Ends().IsZero() {
		t.Errorf("it ends at %s", until)
	}
	if all, problem := Certificates("a comment\n" + string(ca.PEM) + good.Key + good.Certificate); len(all) != 2 || problem != nil {
		t.Errorf("%q, %v", all, problem)
	}
	for _, bad := range []string{"", "x", good.Key, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"} {
		if _, problem := Certificates(bad); problem == nil {
			t.Errorf("there is an authority in %q", bad)
		}
	}
}
