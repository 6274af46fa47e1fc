package requests

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/control/controltest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// begin returns who decides requests for a cluster with so many machines in memory.
func begin(t *testing.T, machines int) (*Requests, *clustertest.Cluster, *controltest.Machines) {
	c, m, in := clustertest.New(t, machines), &controltest.Machines{}, &atomic.Pointer[cluster.Cluster]{}
	in.Store(c.Cluster)
	return &Requests{Cluster: in, Machines: m, Surveyor: &survey.Surveyor{Cluster: in, Machines: m}, Release: "1", Rights: 1}, c, m
}

// TestRemoveOnlyCopy: a machine that is away can't be removed if nobody else has the data of a database.
func TestRemoveOnlyCopy(t *testing.T) {
	for _, one := range []struct {
		away, on []int
		refused  bool
	}{
		{nil, []int{2}, false}, // its data moves first
		{[]int{2}, []int{2}, true},
		{[]int{2}, []int{1}, false},
		{[]int{2}, []int{1, 2, 3}, false},
		{[]int{2, 3}, []int{2, 3}, true},
	} {
		q, c, m := begin(t, 3)
		for _, id := range one.away {
			m.SetAway(id, time.Minute)
		}
		c.Set(t, func(s *state.State) {
			d := &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db", Port: 12000, Replicated: len(one.on) > 1}}
			s.Databases[1] = d
			for _, id := range one.on {
				s.AddMember(d, id).Joined = true
			}
		})
		err := q.Remove(t.Context(), "anna", 2)
		var problem *state.Problem
		if refused := errors.As(err, &problem) && problem.Code == "node_away"; refused != one.refused {
			t.Errorf("with %v away, and copies on %v: %v", one.away, one.on, err)
		}
	}
}

// TestRequests: a database is made, changed and deleted as far as the state has it, and what can't be is refused with the reason.
func TestRequests(t *testing.T) {
	q, c, _ := begin(t, 3)
	want := state.Wanted{Name: "db", Size: 100 << 20, Replicated: true, Eviction: "noeviction", Sync: "everysec"}
	if _, err := q.CreateDatabase(t.Context(), "anna", 0, want, true); err != nil || len(c.State().DatabaseIDs()) != 0 {
		t.Fatalf("it was only to be tried: %v", err)
	}
	d, err := q.CreateDatabase(t.Context(), "anna", 0, want, false)
	if err != nil || d.Status != state.Pending || len(d.Members) != 3 || d.Secret == "" || d.Wanted.Port == 0 || len(d.Action) != 36 {
		t.Fatalf("%+v %v", d, err)
	}
	if _, err := q.CreateDatabase(t.Context(), "anna", 0, want, false); err == nil {
		t.Error("there are two with one name")
	}
	larger := func(w *state.Wanted) error { w.Size *= 2; return nil }
	if _, err := q.ChangeDatabase(t.Context(), "anna", d.ID, false, larger); err == nil {
		t.Error("it is changed while it is being made")
	}
	c.Set(t, func(s *state.State) { s.Databases[d.ID].Status = state.Active })
	if d, err = q.ChangeDatabase(t.Context(), "anna", d.ID, false, larger); err != nil || d.Status != state.Changing || d.Wanted.Size != 200<<20 {
		t.Errorf("%+v %v", d, err)
	}
	if d, err = q.DeleteDatabase(t.Context(), "anna", d.ID); err != nil || d.Status != state.Deleting {
		t.Errorf("%+v %v", d, err)
	}
	if _, err := q.DeleteDatabase(t.Context(), "anna", 99); err == nil {
		t.Error("one is deleted that isn't there")
	}
}

// TestWhoMovesShards: a role for some databases is enough for their shards. Those that somebody doesn't see aren't there for him.
func TestWhoMovesShards(t *testing.T) {
	q, c, _ := begin(t, 1)
	now := &survey.Survey{}
	c.Set(t, func(s *state.State) {
		for id := 1; id <= 3; id++ {
			s.Databases[id] = &state.Database{ID: id, Status: state.Active, Wanted: state.Wanted{Name: "db"}}
			s.AddMember(s.Databases[id], 1)
			now.Shards = append(now.Shards, survey.Shard{ID: 100 * id, Database: id, Machine: 1})
		}
	})
	limited := &access.Principal{Name: "ann", How: access.Password, Grants: []access.Grant{{Role: access.DBMember, Databases: []int{1}}, {Role: access.DBViewer, Databases: []int{2}}}}
	for id, want := range map[int]string{100: "", 200: "unauthorized_action", 300: "shard_not_exist", 400: "shard_not_exist"} {
		code := ""
		_, err := q.findShards(now, limited, []int{100, id})
		if problem := new(state.Problem); errors.As(err, &problem) {
			code = problem.Code
		}
		if code != want {
			t.Errorf("shard %d: %v, want %q", id, err, want)
		}
		if _, err := q.findShards(now, access.Owner(1), []int{id}); (err == nil) != (id < 400) {
			t.Errorf("shard %d by who runs the manager: %v", id, err)
		}
	}
}

// TestRemoveLastRemaining checks that machines that are leaving do not count as remaining.
func TestRemoveLastRemaining(t *testing.T) {
	q, _, _ := begin(t, 2)
	if err := q.Remove(t.Context(), "anna", 2); err != nil {
		t.Fatal(err)
	}
	var problem *state.Problem
	if err := q.Remove(t.Context(), "anna", 1); !errors.As(err, &problem) || problem.Code != "last_node" {
		t.Errorf("got %v, want last_node", err)
	}
}

// TestMaintenanceKeepsZones checks which member a machine replaces when its maintenance ends.
func TestMaintenanceKeepsZones(t *testing.T) {
	for _, one := range []struct {
		name      string
		rackAware bool
		on, want  []int // machines, from the oldest member to the newest
	}{
		{"same zone", true, []int{3, 4, 5}, []int{3, 5, 1}},
		{"unused zone", true, []int{3, 6, 5}, []int{3, 6, 1}},
		{"short of replicas, same zone", true, []int{4, 3}, []int{3, 1}},
		{"short of replicas, unused zone", true, []int{3, 5}, []int{3, 5, 1}},
		{"not rack-aware", false, []int{3, 4, 5}, []int{3, 4, 1}},
	} {
		q, c, _ := begin(t, 6)
		c.Set(t, func(s *state.State) {
			for i, zone := range []string{"a", "b", "c", "a", "b", "d"} {
				s.Machines[i+1].Zone = zone
			}
			s.Machines[1].Maintenance, s.Machines[1].Had = true, []int{1}
			s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db", Replicated: true, Zones: one.rackAware}}
			for _, id := range one.on {
				s.AddMember(s.Databases[1], id).Joined = true
			}
		})
		if err := q.Maintain(t.Context(), "anna", 1, false); err != nil {
			t.Fatal(err)
		}
		var got []int
		for _, member := range c.State().Databases[1].Staying() {
			got = append(got, member.Machine)
		}
		if !slices.Equal(got, one.want) {
			t.Errorf("%s: the replicas are on %v, want %v", one.name, got, one.want)
		}
	}
}
