package control

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// databases returns a cluster with two databases that are to be made.
func databases(t *testing.T) *clustertest.Cluster {
	c := clustertest.New(t, 1)
	c.Set(t, func(s *state.State) {
		for id := 1; id <= 2; id++ {
			s.Databases[id] = &state.Database{ID: id, Status: state.Pending}
		}
	})
	return c
}

// lead has a manager work at tasks until the test ends, and returns its log.
func lead(t *testing.T, c *clustertest.Cluster, tasks ...Task) *strings.Builder {
	log := &strings.Builder{}
	l := &Leader{Cluster: c, Tasks: tasks, Log: hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Info})}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { // ends with the test
		defer close(ended)
		l.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return log
}

// pending is a task that makes databases active.
func pending(c *clustertest.Cluster, step func(context.Context, int) error) Task {
	return Task{
		Name: "make databases active",
		Of:   (*state.State).DatabaseIDs,
		Due:  func(s *state.State, id int) bool { return s.Databases[id].Status == state.Pending },
		Step: func(ctx context.Context, _ *state.State, id int) error {
			if err := step(ctx, id); err != nil {
				return err
			}
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				s.Databases[id].Status = state.Active
				return []system.Event{{Type: "bdb_ready", Database: id}}, nil
			})
			return err
		},
	}
}

// TestSteps: a manager that begins to lead raises the term, and then takes steps for all objects that are due. One that waits doesn't hold up
// another.
func TestSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := databases(t)
		lead(t, c, pending(c, func(ctx context.Context, id int) error {
			if id == 1 {
				<-ctx.Done()
			}
			return ctx.Err()
		}))
		time.Sleep(lookEvery + time.Second)
		s := c.State()
		if s.Term != 1 || s.Leader != 1 || s.Databases[1].Status != state.Pending || s.Databases[2].Status != state.Active {
			t.Errorf("term %d, leader %d, databases %s and %s", s.Term, s.Leader, s.Databases[1].Status, s.Databases[2].Status)
		}
		if want := []string{"cluster_master_changed", "bdb_ready"}; !slices.Equal(c.Happened(t), want) {
			t.Errorf("%v, want %v", c.Happened(t), want)
		}
	})
}

// TestOnlyTheLeaderSteps: nothing is done beside a follower, before the others know of a recovery, or when somebody else has begun to lead.
func TestOnlyTheLeaderSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var count atomic.Int64
		c := databases(t)
		c.Database.SetLeads(false)
		lead(t, c, Task{Due: func(*state.State, int) bool { return true }, Step: func(context.Context, *state.State, int) error {
			count.Add(1)
			return nil
		}})
		time.Sleep(time.Minute)
		c.Set(t, func(s *state.State) { s.Recovery = &state.Recovery{} })
		c.Database.SetLeads(true)
		time.Sleep(time.Minute)
		if steps := count.Load(); steps != 0 {
			t.Errorf("%d steps of one that doesn't lead", steps)
		}
		c.Set(t, func(s *state.State) { s.Recovery = nil })
		time.Sleep(time.Minute)
		if steps := count.Load(); steps == 0 || steps > 100 {
			t.Errorf("%d steps in a minute that change nothing", steps)
		}
		c.Database.SetLeads(false)
		c.Set(t, func(s *state.State) { s.Leader = 2 })
		time.Sleep(time.Second)
		was := count.Load()
		if time.Sleep(time.Minute); count.Load() != was {
			t.Errorf("%d steps when another one leads", count.Load()-was)
		}
	})
}

// TestExplains: why something isn't done is said when it has been in the way for a while, and not again and again.
func TestExplains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := databases(t)
		log := lead(t, c, pending(c, func(_ context.Context, id int) error {
			if id == 1 {
				return Later("its machine is away")
			}
			return errors.New("the disk is full")
		}))
		time.Sleep(lookEvery + explainAfter/2)
		if log.Len() > 0 {
			t.Errorf("at once: %s", log)
		}
		time.Sleep(time.Minute)
		text := log.String()
		if strings.Count(text, "[INFO]") != 1 || strings.Count(text, "its machine is away") != 1 || strings.Count(text, "[WARN]") != 1 || strings.Count(text, "the disk is full") != 1 {
			t.Errorf("after a minute: %s", text)
		}
	})
}

// TestUrgent: a step that clients wait for is repeated more often.
func TestUrgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var urgent, other atomic.Int64
		task := func(steps *atomic.Int64, why error) Task {
			return Task{Due: func(*state.State, int) bool { return true }, Step: func(context.Context, *state.State, int) error {
				steps.Add(1)
				return why
			}}
		}
		if Urgent(nil) != nil {
			t.Error("nothing is an error")
		}
		lead(t, databases(t), task(&urgent, Urgent(Later("a while"))), task(&other, Later("a while")))
		time.Sleep(time.Minute)
		if urgent.Load() < 3*other.Load() || urgent.Load() > 500 {
			t.Errorf("%d steps, and %d of another task", urgent.Load(), other.Load())
		}
	})
}
