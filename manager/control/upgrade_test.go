package control

import (
	"testing"

	"github.com/quorate/quorate/manager/control/controltest"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// A member is restarted only if it would then run another release. Otherwise it would be restarted
// without end.
func TestRestartOnlyToChangeTheRelease(t *testing.T) {
	for _, x := range []struct {
		name      string
		runs      string
		installed []string // the last is the newest
		restarts  int
	}{
		{"runs the database's release", "b", []string{"b", "c"}, 0},
		{"runs an older release", "a", []string{"a", "b"}, 1},
		{"lacks the release and runs its newest", "c", []string{"c"}, 0},
		{"lacks the release and runs an older one", "a", []string{"a", "c"}, 1},
	} {
		member := &state.Member{ID: 1, Machine: 1}
		d := &state.Database{ID: 1, Release: "b", Members: []*state.Member{member}}
		m := &controltest.Machines{}
		m.SetReport(&host.Report{Machine: 1, Releases: x.installed, Newest: x.installed[len(x.installed)-1],
			Servers: []servers.Status{{Name: state.ServerName(d.ID, member), Release: x.runs}}})
		err := (&Databases{Machines: m}).upgradeNext(t.Context(), nil, d, &shards.Layout{Complete: "yes"})
		if len(m.Did()) != x.restarts || (err != nil) != (x.restarts > 0) {
			t.Errorf("%s: did %q with result %v, want %d restarts", x.name, m.Did(), err, x.restarts)
		}
	}
}
