package cluster_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// zone returns an edit that gives a machine a zone.
func zone(id int, name string) func(*state.State) ([]system.Event, error) {
	return func(s *state.State) ([]system.Event, error) {
		if s.Machines[id] == nil {
			return nil, &state.Problem{Code: "node_not_found", Missing: true}
		}
		if s.Machines[id].Zone == name {
			return nil, nil
		}
		s.Machines[id].Zone = name
		return []system.Event{{Type: "cluster_updated", Machine: id}}, nil
	}
}

// TestChange: a change is made on the newest state, whoever else changes it, and is in the file and in the log when it returns.
func TestChange(t *testing.T) {
	c := clustertest.New(t, 2)
	c.Database.Set(func(s *state.State) { s.Machines[1].Name = "renamed" }) // by somebody else, and unheard of
	s, err := c.Change(t.Context(), "anna@example.com", zone(2, "east"))
	if err != nil || s.Machines[2].Zone != "east" || s.Machines[1].Name != "renamed" || c.State().Revision != s.Revision {
		t.Fatalf("%v %v", s, err)
	}
	kept, err := state.Load(c.File)
	if err != nil || kept.Machines[2].Zone != "east" {
		t.Errorf("the file has %v %v", kept, err)
	}
	events, err := c.Events(t.Context(), 10, time.Time{}, time.Now())
	if err != nil || len(events) != 1 || events[0].Who != "anna@example.com" || events[0].Severity != "INFO" || events[0].Time.IsZero() {
		t.Errorf("%v %v", events, err)
	}
	if again, err := c.Change(t.Context(), "", zone(2, "east")); err != nil || again.Revision != s.Revision {
		t.Errorf("nothing was to be changed: revision %d, was %d, %v", again.Revision, s.Revision, err)
	}
}

// TestChangeWhatIsNew: what another machine has made a moment ago can be changed here.
func TestChangeWhatIsNew(t *testing.T) {
	c := clustertest.New(t, 1)
	var problem *state.Problem
	if _, err := c.Change(t.Context(), "", zone(2, "east")); !errors.As(err, &problem) || !problem.Missing {
		t.Errorf("of a machine that isn't there: %v", err)
	}
	c.Database.Set(func(s *state.State) { s.Machines[2] = &state.Machine{ID: 2} })
	if s, err := c.Change(t.Context(), "", zone(2, "east")); err != nil || s.Machines[2].Zone != "east" {
		t.Errorf("of a new machine: %v", err)
	}
}

// TestManyChange: changes that are made at the same time are all there.
func TestManyChange(t *testing.T) {
	c := clustertest.New(t, 10)
	var wg sync.WaitGroup
	for id := range c.State().Machines {
		wg.Go(func() {
			if _, err := c.Change(t.Context(), "", zone(id, "east")); err != nil {
				t.Error(err)
			}
		})
		c.Database.Set(func(s *state.State) { s.Cluster.LastDatabase++ })
	}
	wg.Wait()
	for id, at := range c.State().Machines {
		if at.Zone != "east" {
			t.Errorf("the change of machine %d is lost", id)
		}
	}
	// The other machine's last change may have come after all of this one's.
	if err := c.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := c.State().Cluster.LastDatabase; n != 10 {
		t.Errorf("%d changes of another machine are left", n)
	}
}

// TestNoQuorum: what can't be stored isn't done, and says that it may be repeated; what may have been stored says that.
func TestNoQuorum(t *testing.T) {
	c := clustertest.New(t, 1)
	for down, want := range map[error]string{errors.New("CLUSTERDOWN"): "cannot apply changes", system.ErrUncertain: "the outcome of this change is unknown"} {
		c.Database.Fail(down)
		_, err := c.Change(t.Context(), "", zone(1, "east"))
		var problem *state.Problem
		if !errors.As(err, &problem) || !problem.Busy || !strings.Contains(problem.Text, want) {
			t.Errorf("%v: %v", down, err)
		}
	}
	if c.State().Machines[1].Zone != "" {
		t.Error("it works by what isn't stored")
	}
}

// TestFollow: the machine works by the newest state, and is told when it isn't in it any more.
func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 2)
		ctx, cancel := context.WithCancel(t.Context())
		go c.Follow(ctx) // ends with the test
		defer synctest.Wait()
		defer cancel()
		c.Database.Set(func(s *state.State) { s.Machines[2].Zone = "east" })
		synctest.Wait()
		applied, swept, removed := c.Host.Did()
		if last := applied[len(applied)-1]; last.Machines[2].Zone != "east" || swept == 0 || removed {
			t.Errorf("zone %q, swept %d times, removed %t", last.Machines[2].Zone, swept, removed)
		}
		select {
		case <-c.News():
		default:
			t.Error("nobody hears of it")
		}
		before := len(applied)
		c.Database.Set(func(s *state.State) { delete(s.Machines, 1) })
		synctest.Wait()
		if applied, _, removed := c.Host.Did(); !removed || len(applied) != before {
			t.Errorf("removed %t, and %d states since", removed, len(applied)-before)
		}
	})
}

// TestUnanswered: while the system database doesn't answer the machine goes on by what it knows, and tries again.
func TestUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1)
		asked := 0
		c.Unanswered = func() {
			if asked++; asked == 10 {
				c.Database.Fail(nil)
			}
		}
		c.Database.Set(func(s *state.State) { s.Machines[1].Zone = "east" })
		c.Database.Fail(errors.New("it is away"))
		ctx, cancel := context.WithCancel(t.Context())
		go c.Follow(ctx) // ends with the test
		time.Sleep(time.Minute)
		cancel()
		synctest.Wait()
		if asked != 10 || c.State().Machines[1].Zone != "east" || time.Since(c.AsOf()) > time.Minute {
			t.Errorf("asked %d times, zone %q as of %s", asked, c.State().Machines[1].Zone, c.AsOf())
		}
	})
}

// TestRestore: an empty system database gets the state of a machine, unless another one may have a newer state.
func TestRestore(t *testing.T) {
	c := clustertest.New(t, 1)
	newer := errors.New("node 2 has a newer state")
	c.Newer = func(context.Context, *state.State) error { return newer }
	c.Database.Clear()
	if err := c.Refresh(t.Context()); !errors.Is(err, newer) {
		t.Errorf("%v, want %v", err, newer)
	}
	newer = nil
	if err := c.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	if s, err := c.Database.Load(t.Context()); err != nil || s.Cluster.ID != c.State().Cluster.ID {
		t.Errorf("it has %v %v", s, err)
	}
}

// TestRenew: the first state of a new generation replaces what the system database has.
func TestRenew(t *testing.T) {
	c := clustertest.New(t, 2)
	next := c.State().Clone()
	next.Renew(1, true, state.Recovery{Text: "anew"}, time.Now())
	if err := c.Replace(next); err != nil {
		t.Fatal(err)
	}
	c.Database.Set(func(s *state.State) { s.Machines[2].Zone = "east" })
	if err := c.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	kept, err := state.Load(c.File)
	if err != nil || kept.Recovery == nil {
		t.Fatalf("the manager that begins in place of this one finds %v %v", kept, err)
	}
	anew := cluster.New(c.Options, kept)
	if err := anew.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	s, err := c.Database.Load(t.Context())
	if err != nil || s.Cluster.Generation != next.Cluster.Generation || s.Recovery != nil || s.Databases[state.System].MemberOn(1).Recover != 0 {
		t.Errorf("the system database has %v %v", s, err)
	}
	if now := anew.State(); now.Recovery != nil || now.Revision != s.Revision {
		t.Errorf("the machine works by %v", now)
	}
}

// TestLearn: the machine works by the addresses that others have now, and believes nobody about its own.
func TestLearn(t *testing.T) {
	c := clustertest.New(t, 3)
	now := func() map[int]cluster.MachineAddress {
		return map[int]cluster.MachineAddress{1: {Address: "10.0.0.1", Since: 5}, 2: {Address: "10.0.0.2", Since: 5}, 3: {Address: "nowhere", Since: 5}, 9: {Address: "10.0.0.9", Since: 5}}
	}
	if !c.Learn(now()) || c.Learn(now()) {
		t.Error("it is news once")
	}
	c.Learn(map[int]cluster.MachineAddress{2: {Address: "10.0.0.7", Since: 4}})
	s := c.State()
	if got := []string{s.Machines[1].Address, s.Machines[2].Address, s.Machines[3].Address}; !slices.Equal(got, []string{"127.0.0.1", "10.0.0.2", "127.0.0.1"}) {
		t.Errorf("%v", got)
	}
	if c.Stored().Machines[2].Address != "127.0.0.1" {
		t.Error("what the system database has isn't what it has")
	}
	book, err := cluster.OpenAddressBook(filepath.Join(filepath.Dir(c.File), "addresses.json"))
	if err != nil || book.All()[2].Address != "10.0.0.2" {
		t.Errorf("the next manager finds %v %v", book.All(), err)
	}
}

// TestFreshen: a machine that may have missed changes asks before it judges somebody, and doesn't wait for long if nobody answers.
func TestFreshen(t *testing.T) {
	c := clustertest.New(t, 1)
	take := func(name string) { c.Database.Set(func(s *state.State) { s.Machines[1].Name = name }) }
	knows := func(name, when string) {
		t.Helper()
		if c.Freshen(t.Context()); c.State().Machines[1].Name != name {
			t.Errorf("%s it knows %q, want %q", when, c.State().Machines[1].Name, name)
		}
	}
	take("a")
	knows("a", "after its start")
	take("b")
	knows("a", "while it follows")
	synctest.Test(t, func(t *testing.T) {
		c.Database.Fail(errors.New("cut off"))
		ctx, cancel := context.WithCancel(t.Context())
		go c.Follow(ctx)
		synctest.Wait()
		cancel()
		synctest.Wait()
		c.Database.Fail(nil)
	})
	knows("b", "after it was cut off")
}
