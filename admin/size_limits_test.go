package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
)

// TestTooLargeToAgree: what every node would have to keep is refused, with the reason, and nothing changes.
func TestTooLargeToAgree(t *testing.T) {
	m := settingsCluster(t)[0]
	err := m.setInCluster(t.Context(), m.users, []string{"masterauth", strings.Repeat("x", 70_000)}, true)
	if err == nil || !strings.Contains(err.Error(), "'masterauth') - the value has 70000 bytes, but a cluster-wide setting is limited to 65536") {
		t.Errorf("a large setting: %v", err)
	}
	patterns := func(n int) func(*security.Users) (security.Change, error) {
		rules := []string{"reset", "on", "+@all"}
		for i := range n {
			rules = append(rules, fmt.Sprintf("~a-rather-long-pattern:%d:*", i))
		}
		return func(u *security.Users) (security.Change, error) { return u.Set("many", rules) }
	}
	if _, err := m.ACL().changeClusterUsers(t.Context(), m.users, patterns(1000)); err != nil {
		t.Errorf("1000 patterns: %v", err)
	}
	before := m.users.Revision()
	_, err = m.ACL().changeClusterUsers(t.Context(), m.users, patterns(10_000))
	if err == nil || !strings.Contains(err.Error(), "the rules of user 'many' would take") || m.users.Revision() != before {
		t.Errorf("10,000 patterns: %v, revision %d, was %d", err, m.users.Revision(), before)
	}
}

// TestLargeUsersBefore: users that are too large already can be changed, but not grow.
func TestLargeUsersBefore(t *testing.T) {
	users := func(sizes ...int) (out slots.Users) {
		for i, n := range sizes {
			out.All = append(out.All, slots.User{Name: fmt.Append(nil, i), Rules: make([]byte, n)})
		}
		return out
	}
	many := func(n int) (out []int) {
		for range n {
			out = append(out, 60_000)
		}
		return out
	}
	for _, c := range []struct {
		before, next slots.Users
		fits         bool
	}{
		{users(), users(maxUserBytes / 2), true},
		{users(), users(maxUserBytes), false},
		{users(100_000), users(100_000, 10), true},
		{users(100_000), users(90_000), true},
		{users(100_000), users(100_001), false},
		{users(many(100)...), users(many(99)...), true},
		{users(many(100)...), users(many(101)...), false},
	} {
		if err := fitUsers(c.before, c.next); (err == nil) != c.fits {
			t.Errorf("from %d to %d users: %v", len(c.before.All), len(c.next.All), err)
		}
	}
}
