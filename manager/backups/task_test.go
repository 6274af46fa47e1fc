package backups

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
)

// saved returns a cluster with databases on all of its three machines that are to be saved.
func saved(t *testing.T, databases int) *clustertest.Cluster {
	t.Helper()
	c := clustertest.New(t, 3)
	c.Set(t, func(s *state.State) {
		for id := 1; id <= databases; id++ {
			s.Databases[id] = &state.Database{ID: id, Status: state.Active, Wanted: state.Wanted{Name: "orders"},
				Members: []*state.Member{{ID: 10 * id, Machine: 1, Joined: true}, {ID: 10*id + 1, Machine: 2, Joined: true}, {ID: 10*id + 2, Machine: 3}}}
			o := &plan.Settings{On: true, Interval: 86400, Location: &plan.Location{Type: "s3", Bucket: "x"}, Since: time.Now()}
			if err := o.Store(s, id); err != nil {
				t.Fatal(err)
			}
		}
	})
	return c
}

// step does the next thing for a database if it is due, and reports whether it was.
func step(t *testing.T, c *clustertest.Cluster, id int, up func(int) bool) (bool, error) {
	t.Helper()
	task := Task(c, up)
	if !task.Due(c.State(), id) {
		return false, nil
	}
	return true, task.Step(t.Context(), c.State(), id)
}

func all(int) bool { return true }

// end has the job of a database end.
func end(t *testing.T, c *clustertest.Cluster, id int, how state.ActionStatus, text string) {
	t.Helper()
	c.Set(t, func(s *state.State) { s.Actions[plan.RecordOf(s, id).Action].End(how, text, time.Now()) })
}

// TestTask: a backup begins when it is due, on one machine and once, and what has come of it decides when the next one does.
func TestTask(t *testing.T) {
	c := saved(t, 1)
	if was, err := step(t, c, 1, all); !was || err != nil {
		t.Fatalf("it doesn't begin: %t, %v", was, err)
	}
	r := plan.RecordOf(c.State(), 1)
	a := c.State().Actions[r.Action]
	if a == nil || a.Kind != actions.Scheduled || a.Status != state.ActionRunning || a.Machine == 3 {
		t.Fatalf("%+v, %+v", r, a)
	}
	if was, _ := step(t, c, 1, all); was {
		t.Error("another one begins while the first one runs")
	}
	end(t, c, 1, state.ActionFailed, "the disk is full")
	if was, err := step(t, c, 1, all); !was || err != nil {
		t.Fatalf("its end isn't noted: %t, %v", was, err)
	}
	if r = plan.RecordOf(c.State(), 1); r.Failures != 1 || r.Reason != "the disk is full" || r.Good != nil || r.Action != "" {
		t.Errorf("%+v", r)
	}
	if was, _ := step(t, c, 1, all); was {
		t.Error("it is tried again at once")
	}
	c.Set(t, func(s *state.State) {
		r.Failed = r.Failed.Add(-time.Hour)
		if err := r.Store(s, 1); err != nil {
			t.Fatal(err)
		}
	})
	if was, err := step(t, c, 1, all); !was || err != nil || plan.RecordOf(c.State(), 1).Action == "" {
		t.Fatalf("it isn't tried again: %t, %v", was, err)
	}
	end(t, c, 1, state.ActionCompleted, "keys: 3")
	if was, err := step(t, c, 1, all); !was || err != nil {
		t.Fatalf("its end isn't noted: %t, %v", was, err)
	}
	if r = plan.RecordOf(c.State(), 1); r.Failures != 0 || r.Reason != "" || r.Good == nil || r.Good.Text != "keys: 3" || r.Good.Place != "s3://x" {
		t.Errorf("%+v, %+v", r, r.Good)
	}
	if was, _ := step(t, c, 1, all); was {
		t.Error("there is another one on the same day")
	}
	if got := c.Happened(t); !slices.Equal(got, []string{"backup_started", "backup_started"}) {
		t.Errorf("%v", got)
	}
}

// TestTwoLeaders: if two managers lead for a moment one of them finds that the other one was faster.
func TestTwoLeaders(t *testing.T) {
	c := saved(t, 1)
	before := c.State()
	task := Task(c, all)
	for range 2 {
		if err := task.Step(t.Context(), before, 1); err != nil {
			t.Error(err)
		}
	}
	if n := len(c.State().Actions); n != 1 {
		t.Errorf("%d backups run", n)
	}
}

// TestWaits: no more run at once than people want, none beside another job of the database, and none where no machine has the data.
func TestWaits(t *testing.T) {
	c := saved(t, 6)
	c.Set(t, func(s *state.State) {
		if err := s.SetOther(policyField, &Policy{Most: 2}); err != nil {
			t.Fatal(err)
		}
	})
	for id := 1; id <= 6; id++ {
		if was, err := step(t, c, id, all); was != (id <= 2) || err != nil {
			t.Errorf("%d: %t, %v", id, was, err)
		}
	}
	if a := c.State().Actions; len(a) != 2 || a[plan.RecordOf(c.State(), 1).Action].Machine == a[plan.RecordOf(c.State(), 2).Action].Machine {
		t.Errorf("both run on one machine: %v", a)
	}
	c = saved(t, 1)
	var waits control.Later
	if _, err := step(t, c, 1, func(int) bool { return false }); !errors.As(err, &waits) || !strings.Contains(waits.Error(), "no eligible machine") {
		t.Errorf("%v", err)
	}
	c.Set(t, func(s *state.State) {
		s.Begin(state.Action{Kind: actions.Import, Databases: []int{1}, Machine: 1, Job: &state.Job{}}, time.Now())
	})
	if was, _ := step(t, c, 1, all); was {
		t.Error("it begins while data are imported")
	}
}

// TestHome: backups at a path are taken on one machine, as long as it is there.
func TestHome(t *testing.T) {
	c := saved(t, 2)
	c.Set(t, func(s *state.State) {
		o := plan.Of(s, 1)
		o.Location = &plan.Location{Type: "mount_point", Path: "x"}
		if err := o.Store(s, 1); err != nil {
			t.Fatal(err)
		}
		s.Begin(state.Action{Kind: actions.Export, Databases: []int{2}, Machine: 1, Job: &state.Job{}}, time.Now()) // so that machine 2 has less to do
	})
	for _, one := range []struct {
		database int
		up       func(int) bool
		want     int
	}{{1, all, 1}, {1, func(id int) bool { return id != 1 }, 2}, {1, func(int) bool { return false }, 0}, {2, all, 0}, {9, all, 0}} {
		if got := Home(c.State(), one.database, one.up); got != one.want {
			t.Errorf("%+v: machine %d", one, got)
		}
	}
	if _, err := step(t, c, 1, all); err != nil || c.State().Actions[plan.RecordOf(c.State(), 1).Action].Machine != 1 {
		t.Errorf("%v, %+v", err, c.State().Actions)
	}
}

// TestForget: nothing is left of a database that is gone.
func TestForget(t *testing.T) {
	c := saved(t, 2)
	task := Forget(c)
	if task.Due(c.State(), 0) {
		t.Error("it is due though all are there")
	}
	c.Set(t, func(s *state.State) { delete(s.Databases, 1) })
	if err := task.Step(t.Context(), c.State(), 0); err != nil || task.Due(c.State(), 0) || plan.Of(c.State(), 1).On || !plan.Of(c.State(), 2).On {
		t.Errorf("%v, %v", err, c.State().Others)
	}
}

// relocate changes the backup location of database 1.
func relocate(t *testing.T, c *clustertest.Cluster, location string) {
	t.Helper()
	w, _, err := Split([]byte(`{"backup_location":"`+location+`"}`), false)
	if err == nil {
		_, err = w.Store(t.Context(), c, "ann", 1)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestLocationChangesDuringBackup checks that the new location still gets its first backup.
func TestLocationChangesDuringBackup(t *testing.T) {
	c := saved(t, 1)
	if _, err := step(t, c, 1, all); err != nil {
		t.Fatal(err)
	}
	relocate(t, c, "elsewhere")
	end(t, c, 1, state.ActionCompleted, "keys: 3")
	if _, err := step(t, c, 1, all); err != nil {
		t.Fatal(err)
	}
	if good := plan.RecordOf(c.State(), 1).Good; good.Place != "s3://x" || !due(c.State(), 1, time.Now()) {
		t.Errorf("the backup counts for the new location: %+v", good)
	}
}

// TestSeriesSurvivesRename checks that a renamed database finds its backups at an earlier location.
func TestSeriesSurvivesRename(t *testing.T) {
	c := saved(t, 1)
	relocate(t, c, "a")
	c.Set(t, func(s *state.State) { s.Databases[1].Wanted.Name = "sales" })
	relocate(t, c, "b")
	relocate(t, c, "a")
	if got := plan.Of(c.State(), 1).Series; got != "orders-1-id" {
		t.Errorf("the series is now %q", got)
	}
}
