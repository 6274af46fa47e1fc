package transport

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// refusingGroup fails without running anything.
type refusingGroup struct {
	scripted
	err error
}

func (g *refusingGroup) Do(*fsm.Unit) error { return g.err }

// TestPartialFlushIsUncertain checks that a reply promises "not executed" only if no shard has
// changed.
func TestPartialFlushIsUncertain(t *testing.T) {
	working, deposed := newFakeGroup(fsm.Options{}), &refusingGroup{err: store.ErrNotLeader}
	busy := &scripted{answer: func(_ *fsm.Op, w *resp.Writer) { w.Error("TRYAGAIN later") }}
	alone := &scripted{answer: func(_ *fsm.Op, w *resp.Writer) { w.Error("NOREPLICAS too few") }}
	for _, tc := range []struct {
		groups        []Group
		command, want string
	}{
		{[]Group{deposed, working}, "flushall", "-CLUSTERDOWN"},
		{[]Group{working, deposed}, "flushall", "-UNCERTAIN"},
		{[]Group{working, &refusingGroup{err: store.ErrOverloaded}}, "flushdb", "-UNCERTAIN"},
		{[]Group{working, busy}, "flushall", "-UNCERTAIN"},
		{[]Group{working, alone}, "flushall", "-UNCERTAIN"},
		{[]Group{alone, working}, "flushall", "-NOREPLICAS"},
		{[]Group{working, deposed}, "flushall wrongly", "-ERR"},
		{[]Group{working, deposed}, "dbsize", "-CLUSTERDOWN"},
	} {
		_, addr := startServer(t, Options{Router: &slotRouter{groups: tc.groups}})
		c := dial(t, addr)
		c.send(tc.command)
		if got, err := c.r.ReadString('\n'); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %q, %v; want %s", tc.command, got, err, tc.want)
		}
	}
}
