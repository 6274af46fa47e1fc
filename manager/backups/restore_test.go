package backups

import (
	"testing"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/state"
)

// restored restores a database whose backups are in a directory of machine 3.
func restored(t *testing.T, source servers, edit func(*state.State)) *state.Database {
	t.Helper()
	m := &managers{Cluster: saved(t, 1), servers: source, stored: `{"backups":[{"id":"a-1","series":"a","state":"good"}]}`}
	m.Set(t, func(s *state.State) {
		s.Databases[1].Members = []*state.Member{{ID: 10, Machine: 3, Joined: true}}
		o := plan.Of(s, 1)
		o.Series, o.Location = "a", &plan.Location{Type: "mount_point", Path: "rel"}
		if err := o.Store(s, 1); err != nil {
			t.Fatal(err)
		}
		edit(s)
	})
	if got := ask(t, m, "POST /v1/bdbs/1/actions/restore", `{}`); m.State().Databases[7] == nil {
		t.Fatal(got)
	}
	return m.State().Databases[7]
}

func TestRestoreBesideBackups(t *testing.T) {
	for _, members := range []int{1, 3} {
		d := restored(t, servers{}, func(s *state.State) {
			w := &s.Databases[1].Wanted
			w.Replicated, w.Witness, w.Shards = members > 1, true, 1
		})
		if at := d.MemberOn(3); at == nil || at.Witness || len(d.Members) != members {
			t.Errorf("%d of %d members, and %+v on machine 3", len(d.Members), members, at)
		}
	}
	if d := restored(t, servers{}, func(s *state.State) { s.Machines[3].Memory = 1 }); d.MemberOn(1) == nil {
		t.Error("the database moved to a full machine")
	}
}
