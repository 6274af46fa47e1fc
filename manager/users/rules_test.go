package users

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
)

const short = " -@admin -migrate"

// TestPermissions: a rule stays what it is, less what concerns the server. Who has several may do what one of them allows.
func TestPermissions(t *testing.T) {
	all := short
	for _, command := range Shown {
		all += " " + GrantOf(command)
	}
	for _, test := range []struct {
		rules []string
		want  string
	}{
		{[]string{"+@all ~*"}, "+@all ~* &*" + all + " (+@all ~* -@all resetchannels &quorate:changes|create &quorate:changes|drop) (&quorate:config-set)"},
		{[]string{"+get (+changes|drop ~a)"}, "+get" + short + " (+changes|drop ~a" + short + ") (+changes|drop ~a -@all resetchannels &quorate:changes|drop)"},
		{[]string{"+get", "+config|set"}, "+get" + short + " (+config|set" + short + ") (&quorate:config-set)"},
		{[]string{"+@all -@dangerous ~*"}, "+@all -@dangerous ~* &*" + short},
		{[]string{"+get", "+set clearselectors"}, "+get" + short + " (+set" + short + ")"},
		{[]string{"+get (+set) CLEARSELECTORS (+del)"}, "+get" + short + " (+del" + short + ")"},
		{[]string{"~* +@geo"}, "~* +@geo &*" + short},
		{[]string{"+@all -@dangerous ~public:*"}, "+@all -@dangerous ~public:*" + short},
		{[]string{"+@read ~* resetchannels"}, "+@read ~* resetchannels" + short},
		{[]string{"+@read ~* &news:*"}, "+@read ~* &news:*" + short},
		{[]string{"+get ~a +config|get +slowlog -slowlog|reset"}, "+get ~a +config|get +slowlog -slowlog|reset" + short + " +config|get +slowlog|get +slowlog|len"},
		{[]string{"+get ~a (+set ~b) ( +del ~c )", "+@stream ~strm:*"}, "+get ~a" + short + " (+set ~b" + short + ") (+del ~c" + short + ") (+@stream ~strm:*" + short + ")"},
	} {
		if got := strings.Join(permissions(test.rules), " "); got != test.want {
			t.Errorf("%q:\n%s, want\n%s", test.rules, got, test.want)
		}
	}
}

func cluster() *state.State {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	s.AddUser(&state.User{Email: "boss@example.com", Roles: []int{state.Administrators}, Login: state.Login{Data: "b0"}})
	s.AddUser(&state.User{Name: "ann", Roles: []int{5, 6}, Login: state.Login{Data: "a0"}, Others: []state.Login{{Data: "a1"}}})
	s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db", Grants: []state.Grant{{Role: 5, ACL: 2}, {Role: 6, ACL: 3}, {Role: 4, ACL: 1}}}}
	return s
}

func names(s *state.State) (all []string) {
	for _, a := range Accounts(s, s.Databases[1]) {
		all = append(all, a.Name)
	}
	return all
}

// TestAccounts: a database knows those who have a role there, with all their passwords, and whoever only it has. It forgets nobody whom it still needs.
func TestAccounts(t *testing.T) {
	s := cluster()
	s.Databases[1].Clients = []*state.Client{{Name: "app", ACL: 1, Passwords: []string{"c0"}}}
	if got := names(s); !slices.Equal(got, []string{"ann", "app"}) {
		t.Fatalf("it knows %v", got)
	}
	if text := Accounts(s, s.Databases[1])[0].text(); !regexp.MustCompile(`^reset on #a0 #a1 #\w{64} \+@read`).MatchString(text) || !strings.Contains(text, "(+@all -@dangerous") {
		t.Errorf("ann has %s", text)
	}
	then := s.Clone()
	then.Cluster.User("ann").Roles = nil
	then.Settle(s)
	if d := then.Databases[1]; !slices.Equal(d.Gone, []string{"ann"}) || !slices.Equal(names(then), []string{"app"}) {
		t.Errorf("it has to forget %v, and knows %v", d.Gone, names(then))
	}
	back := then.Clone()
	back.Cluster.User("ann").Roles = []int{5}
	back.Settle(then)
	if gone := back.Databases[1].Gone; len(gone) != 0 {
		t.Errorf("it is to forget %v, who are back", gone)
	}
}

// TestWeakHashes: what databases know of a password is easier to guess. The cluster keeps it of those who decide over others only while they may connect.
func TestWeakHashes(t *testing.T) {
	s := cluster()
	then := s.Clone()
	then.Settle(s)
	if then.Cluster.User("boss@example.com").Login.Data != "" || then.Cluster.User("ann").Login.Data == "" {
		t.Error("the wrong ones are kept")
	}
	s.Databases[1].Wanted.Grants = append(s.Databases[1].Wanted.Grants, state.Grant{Role: state.Administrators, ACL: 1})
	then = s.Clone()
	then.Settle(s)
	if then.Cluster.User("boss@example.com").Login.Data == "" || s.Roles[state.Administrators].Management != access.Admin {
		t.Error("an administrator who may connect has no password there")
	}
}
