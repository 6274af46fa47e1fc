package membership

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// probedNode stands in for the rest of a probed node, and records what is done to it.
type probedNode struct {
	*Join
	host
	hasKeys bool
	actions []string
}

func (p *probedNode) IsEmptyAndAlone() bool { return !p.hasKeys }

func (p *probedNode) giveUp(context.Context) (func(), error) {
	p.actions = append(p.actions, "hold")
	if p.hasKeys {
		return nil, errKeysHere
	}
	return func() {}, nil
}

func (p *probedNode) enrollSurely(context.Context, Invitation, slots.Node, []slots.Range, bool) error {
	p.actions = append(p.actions, "join")
	return nil
}

func (p *probedNode) restart(*datadir.Identity) error {
	p.actions = append(p.actions, "restart")
	return nil
}

func (p *probedNode) Halt() (func(), error) {
	p.actions = append(p.actions, "halt")
	return func() {}, nil
}

// TestProbeOfServingNode checks how a node that has created its own cluster reacts to a probe. See
// "Replace a lost disk" and "A node waits to join" in docs/repair.md.
func TestProbeOfServingNode(t *testing.T) {
	t.Parallel()
	type scene struct {
		probeRequest
		own     *slots.Map
		hasKeys bool
		raw     []byte // Sent instead of the request, unless it is nil.
	}
	for name, c := range map[string]struct {
		change func(*scene)
		want   string
	}{
		"unused":                    {func(*scene) {}, "hold join restart"},
		"has keys":                  {func(s *scene) { s.hasKeys = true }, "hold halt"},
		"former address":            {func(s *scene) { s.Place.Left = true }, "hold restart"},
		"former address, has keys":  {func(s *scene) { s.Place.Left, s.hasKeys = true, true }, "hold"},
		"superseded":                {func(s *scene) { s.Supersedes = []string{ownCluster} }, "halt"},
		"sender is superseded":      {func(s *scene) { s.own.Supersedes = []slots.Superseded{{Cluster: s.Cluster}} }, ""},
		"sender is in a minority":   {func(s *scene) { s.Majority = false }, ""},
		"recovered from the member": {func(s *scene) { s.Place.Node = testID(1) }, ""},
		"same host name":            {func(s *scene) { s.Place.Name = "OWN" }, "hold join restart"},
		"other host name":           {func(s *scene) { s.Place.Name = "other" }, ""},
		"has assigned slots":        {func(s *scene) { s.own.Claimed = true }, ""},
		"has other members":         {func(s *scene) { s.own.Nodes[testID(4)] = testNode(4) }, ""},
		"no sender address":         {func(s *scene) { s.At = "" }, "error"},
		"invalid cluster":           {func(s *scene) { s.Cluster = "x" }, "error"},
		"invalid target":            {func(s *scene) { s.Place.Addr = "nowhere" }, "error"},
		"empty request":             {func(s *scene) { s.raw = []byte{} }, "error"},
		"null":                      {func(s *scene) { s.raw = []byte("null") }, "error"},
		"array":                     {func(s *scene) { s.raw = []byte("[]") }, "error"},
		"empty object":              {func(s *scene) { s.raw = []byte("{}") }, "error"},
		"wrong type":                {func(s *scene) { s.raw = []byte(`{"cluster":1}`) }, "error"},
	} {
		s := scene{own: testMap(t, 1, 1, rules.Newest), probeRequest: probeRequest{
			Cluster: testID(101), Node: testID(2), At: testNode(2).PeerAddr(), Majority: true,
			Place: probeTarget{Node: testID(3), Addr: testNode(1).PeerAddr()},
		}}
		clear(s.own.Groups) // The node would otherwise wait for its shards to open.
		if c.change(&s); s.raw == nil {
			s.raw = encode(t, s.probeRequest)
		}
		n, _ := testCore(t, core.Options{Cluster: true, Announced: func() slots.Node { return slots.Node{Hostname: "own"} }}, s.own)
		before := encode(t, n.Map().Image())
		p := &probedNode{Join: &Join{n: n}, hasKeys: s.hasKeys}
		r := NewReplacement(n, nil, nil, p, p)
		_, err := r.serveProbe(t.Context(), "", s.raw)
		n.EndTasks() // Waits for the reaction.
		if err != nil {
			p.actions = append(p.actions, "error")
		}
		if got := strings.Join(p.actions, " "); got != c.want {
			t.Errorf("%s: got %q (%v), want %q", name, got, err, c.want)
		}
		if stops := strings.Contains(c.want, "halt"); (n.Refusal() != "") != stops || (r.readDisplacement() != nil) != stops {
			t.Errorf("%s: the refusal is %q, and the marker is %v", name, n.Refusal(), r.readDisplacement())
		}
		if r.probes.yielding.Load() || !bytes.Equal(before, encode(t, n.Map().Image())) {
			t.Errorf("%s: the node is still yielding, or its map has changed: %+v", name, n.Map().Image())
		}
	}
}

// TestWaitForProbes checks the times in docs/divergence.md for which a new node waits for a probe.
func TestWaitForProbes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for want, o := range map[time.Duration]core.Options{
			0:                       {Cluster: true, InitialNodes: make([]core.Address, 2)},
			500 * time.Millisecond:  clusterMode,
			1500 * time.Millisecond: {Cluster: true, Protection: core.Protection{Secret: "secret"}},
		} {
			r := Replacement{n: core.MapWriter{Core: core.NewCore(o)}}
			for _, age := range []time.Duration{max(0, want-1), want} {
				r.probes.opened = time.Now().Add(-age)
				if _, called, waits := r.lastProbe(); called || waits != (age < want) {
					t.Errorf("after %v of %v: probed %v, waits %v", age, want, called, waits)
				}
			}
		}
	})
}
