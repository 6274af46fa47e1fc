package state

import (
	"fmt"
	"testing"
	"time"
)

// TestOrigins: only so many addresses of a user are kept, the newest.
func TestOrigins(t *testing.T) {
	u := &User{}
	for i := range 3 * maxOrigins {
		if !u.CameFrom(fmt.Sprint(i)) || u.CameFrom(fmt.Sprint(i)) {
			t.Errorf("address %d isn't new once", i)
		}
	}
	if len(u.Origins) != maxOrigins || u.Origins[0] != fmt.Sprint(2*maxOrigins) {
		t.Errorf("there are %v", u.Origins)
	}
}

func TestLockoutCheck(t *testing.T) {
	for want, l := range map[string]Lockout{
		"": {Threshold: 5, ResetAfter: 900}, "login_lockout_threshold": {Threshold: -1, ResetAfter: 900},
		"login_lockout_counter_reset_after": {}, "login_lockout_duration": {ResetAfter: 1, Duration: -1},
	} {
		problem := l.Check()
		if (problem == nil) != (want == "") || problem != nil && problem.Text[:len(want)] != want {
			t.Errorf("%+v: %v", l, problem)
		}
	}
}

// TestIsLocked: a lock is over with its time, when somebody ends it, and when nobody is locked any more.
func TestIsLocked(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, test := range map[string]struct {
		until time.Time
		edit  func(*State, *User)
		want  bool
	}{
		"now":      {now.Add(time.Minute), func(*State, *User) {}, true},
		"for ever": {time.Time{}, func(*State, *User) {}, true},
		"over":     {now, func(*State, *User) {}, false},
		"ended":    {time.Time{}, func(_ *State, u *User) { u.Unlocked++ }, false},
		"no rule":  {time.Time{}, func(s *State, _ *User) { s.Cluster.LoginLockout = &Lockout{ResetAfter: 1} }, false},
	} {
		s := New("id", "cluster.local", now)
		u := &User{Name: "ann"}
		s.AddUser(u)
		if err := s.NoteLock("ann", 0, test.until, now); err != nil {
			t.Fatal(err)
		}
		if test.edit(s, u); s.IsLocked(u, now) != test.want {
			t.Errorf("%s: she is locked: %t", name, !test.want)
		}
	}
	s := New("id", "cluster.local", now)
	if err := s.NoteLock("nobody", 0, now, now); err != nil || len(s.Others) > 0 {
		t.Errorf("%v, %s", err, s.Others)
	}
	was := s.GuestRound("eve")
	for range 2 * maxUnlocked {
		if err := s.UnlockGuest("eve", now); err != nil {
			t.Fatal(err)
		}
		if is := s.GuestRound("eve"); is == was {
			t.Fatal("her locks stay")
		} else {
			was = is
		}
	}
}
