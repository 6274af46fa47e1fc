package requests

import (
	"context"
	"slices"
	"testing"

	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/control/controltest"
	"github.com/quorate/quorate/manager/state"
)

// occupied simulates another program that listens on one port of one machine.
type occupied struct {
	*controltest.Machines
	machine, port int
}

func (o occupied) Taken(_ context.Context, machines []int, port int) string {
	if slices.Contains(machines, o.machine) && (port == o.port || port+state.LinkPorts == o.port) {
		return "in use"
	}
	return ""
}

func TestAdoptionNeedsTwoPorts(t *testing.T) {
	for port, refused := range map[int]bool{7000: true, 17000: true, 27000: false} {
		q, c, m := begin(t, 1)
		q.Machines = occupied{m, 1, port}
		f := &adopt.Server{Port: 7000, Shards: 1, Config: map[string]string{"maxmemory-policy": "noeviction", "appendfsync": "always"}}
		if _, err := q.planAdoption(t.Context(), c.State().Clone(), "db", f, nil); (err != nil) != refused {
			t.Errorf("with port %d in use: %v", port, err)
		}
	}
}
