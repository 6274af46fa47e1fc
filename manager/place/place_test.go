package place

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/test/seeds"
)

func cluster(machines int, memory int64, zones ...string) *state.State {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	for i := range machines {
		m := &state.Machine{ID: i + 1, Address: fmt.Sprint("10.0.0.", i+1), Memory: memory}
		if len(zones) > 0 {
			m.Zone = zones[i%len(zones)]
		}
		s.Machines[m.ID] = m
	}
	return s
}

func all(int) bool { return true }

// TestMembers: wherever databases are placed, no machine has two members of one, is promised more than it has, or gets one while it is down.
func TestMembers(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		s := cluster(r.IntN(7)+1, int64(r.IntN(8)+1)<<30, []string{"a", "b", "c", "d"}[:r.IntN(4)+1]...)
		down := r.IntN(8)
		up := func(id int) bool { return id != down }
		for i := range 30 {
			d := &state.Database{ID: i + 1, Wanted: state.Wanted{Size: int64(r.IntN(2000)) << 20, Replicated: r.IntN(2) == 0, Zones: r.IntN(4) == 0, Shards: 1}}
			machines, problem := Members(s, d, up)
			if problem != nil {
				if problem.Code == "" || problem.Text == "" {
					t.Fatalf("refused without a reason: %+v", problem)
				}
				continue
			}
			for _, id := range machines {
				if d.MemberOn(id) != nil || !up(id) {
					t.Fatalf("machine %d, which has one or is down", id)
				}
				s.AddMember(d, id)
			}
			if want := min(Copies, len(s.Machines)); d.Wanted.Replicated && len(machines) != want || !d.Wanted.Replicated && len(machines) != 1 {
				t.Fatalf("%d members of %d machines for %+v", len(machines), len(s.Machines), d.Wanted)
			}
			zones := map[string]bool{}
			for _, id := range machines {
				zones[s.Machines[id].Zone] = true
			}
			if d.Wanted.Replicated && d.Wanted.Zones && len(zones) != len(machines) {
				t.Fatalf("%d members in %d zones", len(machines), len(zones))
			}
			s.Databases[d.ID] = d
		}
		for id := range s.Machines {
			if Free(s, id) < 0 {
				t.Fatalf("machine %d is promised %d bytes too much", id, -Free(s, id))
			}
		}
	}
}

// TestRefused: who asks for too much reads what is missing, and where.
func TestRefused(t *testing.T) {
	small := cluster(3, 1<<30)
	small.Machines[2].Memory = 2 << 30
	two := cluster(2, 8<<30)
	for _, c := range []struct {
		s    *state.State
		w    state.Wanted
		want string
	}{
		{small, state.Wanted{Size: 2 << 30, Shards: 1}, "needs 4GB on a machine: node 1 has 921.6MB free, node 2 has 1.8GB free, node 3 has 921.6MB free. A server reserves twice the size of its data"},
		{small, state.Wanted{Size: 1600 << 20, Replicated: true, Shards: 1}, "needs 1.56GB on another machine: node 1 has 921.6MB free"},
		{cluster(1, 1<<30), state.Wanted{Replicated: true, Shards: 1}, "requires at least 2 machines"},
		{two, state.Wanted{Replicated: true, Shards: 4}, "requires 3 machines"},
		{cluster(3, 8<<30, "a", "b"), state.Wanted{Replicated: true, Zones: true, Shards: 1}, "3 zones, but the cluster has 2 (a, b)"},
	} {
		_, problem := Members(c.s, &state.Database{ID: 1, Wanted: c.w}, all)
		if problem == nil || !strings.Contains(problem.Text, c.want) {
			t.Errorf("%v, want %q", problem, c.want)
		}
	}
}

// TestPort: a port is given once.
func TestPort(t *testing.T) {
	s := cluster(1, 1<<30)
	s.Databases[1] = &state.Database{Wanted: state.Wanted{Port: state.FirstPort}}
	if port, problem := Port(s, 0, map[int]bool{state.FirstPort + 1: true}); problem != nil || port != state.FirstPort+2 {
		t.Errorf("%d %v", port, problem)
	}
	if _, problem := Port(s, state.FirstPort, nil); problem == nil || problem.Code != "port_unavailable" {
		t.Errorf("a port that is taken: %v", problem)
	}
}
