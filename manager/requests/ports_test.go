package requests

import (
	"testing"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

func TestPortIsFreeWhereHookPlacesMember(t *testing.T) {
	q, _, m := begin(t, 2)
	q.Machines = occupied{m, 2, state.FirstPort}
	w := state.Wanted{Name: "db", Eviction: "noeviction", Sync: "always"}
	d, err := q.CreateDatabase(t.Context(), "", 0, w, false, func(_ *state.State, d *state.Database) ([]system.Event, error) {
		d.Members[0].Machine = 2
		return nil, nil
	})
	if err != nil || d.Wanted.Port == state.FirstPort {
		t.Errorf("got %+v, %v", d, err)
	}
}
