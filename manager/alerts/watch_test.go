package alerts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
)

var began = time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)

// fixture is a cluster of three machines in memory with a database, as health sees it.
type fixture struct {
	*clustertest.Cluster
	t *testing.T
	w *Watcher
	c *health.Cluster
}

func begin(t *testing.T) *fixture {
	f := &fixture{Cluster: clustertest.New(t, 3), t: t, c: &health.Cluster{Now: began}}
	f.Set(t, func(s *state.State) {
		s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "orders"}}
	})
	f.w = &Watcher{Cluster: f}
	for id := 1; id <= 3; id++ {
		f.c.Machines = append(f.c.Machines, health.Machine{ID: id, Version: "1"})
	}
	f.c.Databases = []health.Database{{ID: 1, Name: "orders", Limit: 100 << 20}}
	return f
}

// after lets time pass, with a look every ten seconds.
func (f *fixture) after(d time.Duration) {
	f.t.Helper()
	for end := f.c.Now.Add(d); f.c.Now.Before(end); {
		f.c.Now = f.c.Now.Add(max(lookEvery, min(d/60, 5*lookEvery)))
		f.c.Settings = Of(f.State())
		if err := f.w.Note(f.t.Context(), f.c); err != nil {
			f.t.Fatal(err)
		}
	}
}

// on returns the names of the alerts that hold.
func (f *fixture) on() string {
	var all []string
	for _, a := range sorted(Stored(f.State())) {
		if a.On {
			all = append(all, a.field()[len(alertField):])
		}
	}
	return strings.Join(all, " ")
}

func (f *fixture) want(what string, on string, happened ...string) {
	f.t.Helper()
	if got := f.on(); got != on {
		f.t.Errorf("%s: %q holds, want %q", what, got, on)
	}
	if got := f.Happened(f.t); !slices.Equal(got, happened) {
		f.t.Errorf("%s: the log has %v, want %v", what, got, happened)
	}
}

// TestBeginAndEnd: an alert begins once and ends once, each with a line in the log, whoever leads meanwhile.
func TestBeginAndEnd(t *testing.T) {
	f := begin(t)
	f.after(time.Minute)
	f.want("at first", "")
	f.c.Databases[0].Used = 90 << 20
	f.after(10 * time.Second)
	f.want("a database is nearly full", "bdb_size-1", "bdb_size")
	f.w = &Watcher{Cluster: f} // another manager
	f.after(10 * time.Minute)
	f.want("for a while", "bdb_size-1", "bdb_size")
	f.c.Databases[0].Used = 0
	f.after(3 * time.Minute)
	f.want("when it has room again", "", "bdb_size", "bdb_size")
	events, err := f.Events(t.Context(), 10, time.Time{}, time.Now())
	if err != nil || events[0].Severity != "INFO" || events[0].Details["state"] != "false" || !strings.HasPrefix(events[0].Text, "resolved after 11m") ||
		events[1].Severity != "WARNING" || events[1].Details["memory_util"] != "90" || events[1].Details["threshold"] != "80" {
		t.Errorf("%+v %v", events, err)
	}
}

// TestPassing: what is over in a moment is no alert.
func TestPassing(t *testing.T) {
	f := begin(t)
	f.c.Databases[0].Unserved = true
	f.after(20 * time.Second)
	f.c.Databases[0].Unserved = false
	f.after(time.Minute)
	f.want("a short failure", "")
	f.c.Databases[0].Unserved = true
	f.after(time.Minute)
	f.want("a longer one", "bdb_not_served-1", "bdb_not_served")
}

// TestFlapping: a condition that comes and goes every two minutes is a handful of lines in six hours, and not two hundred.
func TestFlapping(t *testing.T) {
	f := begin(t)
	for range 6 * 15 {
		f.c.Databases[0].Used = 90 << 20
		f.after(2 * time.Minute)
		f.c.Databases[0].Used = 0
		f.after(2 * time.Minute)
	}
	if n := len(f.Happened(t)); n < 2 || n > 9 {
		t.Errorf("%d events", n)
	}
	f.after(2 * time.Hour)
	if f.on() != "" {
		t.Errorf("it never ends: %s", f.on())
	}
}

// TestMachinesComeAndGo: people hear of it once, and not that it is over.
func TestMachinesComeAndGo(t *testing.T) {
	f := begin(t)
	f.after(10 * time.Second)
	f.Set(t, func(s *state.State) {
		s.Machines[4] = &state.Machine{ID: 4}
		delete(s.Machines, 2)
	})
	f.after(time.Minute)
	f.want("one joined, one left", "cluster_node_joined-4 cluster_node_remove_completed-2")
	f.after(25 * time.Hour)
	f.want("the next day", "")
}

// TestNobodyAsks: an alert that is switched off, or whose database is gone, is gone without a word, and so are its settings.
func TestNobodyAsks(t *testing.T) {
	f := begin(t)
	f.c.Databases[0].Used = 90 << 20
	f.after(10 * time.Second)
	f.Set(t, func(s *state.State) {
		if _, err := updateSettings(s, 1, []byte(`{"bdb_size":{"enabled":false}}`)); err != nil {
			t.Error(err)
		}
	})
	f.after(10 * time.Second)
	f.want("switched off", "", "bdb_size")
	f.Set(t, func(s *state.State) { delete(s.Databases, 1) })
	f.c.Databases = nil
	f.after(10 * time.Second)
	if _, kept := f.State().Others[settingsField+"1"]; kept || len(Stored(f.State())) > 0 {
		t.Errorf("left: %v", f.State().Others)
	}
}

// TestStops: a manager that was told to end is known to have planned that, until it is back.
func TestStops(t *testing.T) {
	f := begin(t)
	if err := NoteStop(t.Context(), f, 2); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	if s := f.State(); !planned(s, 2, now) || planned(s, 3, now) || planned(s, 2, now.Add(time.Hour)) {
		t.Error("it isn't known")
	}
	f.c.Now = now.Add(2 * time.Minute)
	f.after(10 * time.Second)
	if planned(f.State(), 2, now) {
		t.Error("it is back, and would be away without a word")
	}
}

// TestCompare: the log hears that shards are led from elsewhere, not too often, and not that keys are divided in another way.
func TestCompare(t *testing.T) {
	p := &primaries{}
	step := func(after time.Duration, led map[string]int, want string) {
		t.Helper()
		is, text := p.compare(led, began.Add(after))
		if is != nil {
			p = is
		}
		if text != want {
			t.Errorf("after %s: %q, want %q", after, text, want)
		}
	}
	step(0, map[string]int{"0-16383": 1}, "")
	step(time.Minute, map[string]int{"0-16383": 2}, "the primary of slots 0-16383 moved from node 1 to node 2")
	step(2*time.Minute, map[string]int{"0-16383": 3}, "")
	step(3*time.Minute, nil, "")
	step(12*time.Minute, map[string]int{"0-16383": 3}, "the primary of slots 0-16383 moved from node 2 to node 3")
	step(30*time.Minute, map[string]int{"0-8191": 1, "8192-16383": 2}, "")
	many, moved := map[string]int{}, map[string]int{}
	for i := range 20 {
		many[fmt.Sprint(i)], moved[fmt.Sprint(i)] = 1, 2
	}
	step(time.Hour, many, "")
	if _, text := p.compare(moved, began.Add(2*time.Hour)); !strings.HasSuffix(text, "; and 14 more") {
		t.Error(text)
	}
}

// TestResolveAfterConflict checks that a retried commit does not delay a resolution, and that an
// alert that returns immediately gets a new delay.
func TestResolveAfterConflict(t *testing.T) {
	f := begin(t)
	spike := func() {
		f.c.Databases[0].Used = 90 << 20
		f.after(lookEvery)
		f.c.Databases[0].Used = 0
	}
	spike()
	f.after(resolveDelay)
	f.want("before the delay ends", "bdb_size-1", "bdb_size")
	f.Database.Set(func(s *state.State) { s.Cluster.ReplaceAfter++ }) // Another manager commits.
	f.after(lookEvery)
	f.want("after the delay", "", "bdb_size", "bdb_size")
	spike()
	f.after(2 * resolveDelay)
	f.want("before the second delay ends", "bdb_size-1", "bdb_size", "bdb_size", "bdb_size")
}
