package users

import (
	"testing"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
)

// TestRenameToInheritedUser checks that users cannot take the name of an adopted server's user.
func TestRenameToInheritedUser(t *testing.T) {
	f := newFake(t) // its database reports a user named ann
	f.Set(t, func(s *state.State) {
		s.Databases[1].Wanted.Adopted = true
		delete(s.Cluster.Users, "ann")
		s.AddUser(&state.User{Name: "bob", Roles: []int{5}})
	})
	e := Editor{Cluster: f, By: &access.Principal{Name: "bob", User: f.State().Cluster.User("bob").ID}}
	for name, want := range map[string]bool{"ann": false, "robert": true} {
		_, _, err := e.ChangeUser(t.Context(), e.By.User, "", func(u *state.User) error { u.Name = name; return nil })
		if (err == nil) != want {
			t.Errorf("rename to %s: %v", name, err)
		}
	}
}

// TestGeneratePassword checks that generated passwords satisfy every valid policy.
func TestGeneratePassword(t *testing.T) {
	for least := 6; least <= 64; least++ {
		rules := state.PasswordRules{Complex: true, Least: least}
		for range 50 {
			password, err := GeneratePassword(rules)
			if problem := rules.Allow(password); err != nil || problem != nil || len(password) < 24 {
				t.Fatalf("minimum length %d: %q: %v, %v", least, password, problem, err)
			}
		}
	}
	if _, err := GeneratePassword(state.PasswordRules{Complex: true, Least: 1000}); err == nil {
		t.Error("no error for a policy that no password satisfies")
	}
}
