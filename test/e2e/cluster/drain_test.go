package cluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/simulation"
)

// TestDrainedHasNothing checks that a node counts as drained only once other nodes actually hold
// its data. Stopping it then loses nothing, even if it had the only replica of a shard.
func TestDrainedHasNothing(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		ports, err := harness.FreePorts(2, 0)
		e2e.Must(t, err)
		at := []string{harness.Addr(ports[0]), harness.Addr(ports[1])}
		start := func(i int, args ...string) *harness.Process {
			p := e2e.StartIn(t, t.TempDir(), append([]string{"--port", strconv.Itoa(ports[i]), "--quorate-metrics-port", "0", "--save", "", "--appendfsync", "no",
				"--masterauth", "secret", "--quorate-initial-nodes"}, args...))
			e2e.Eventually(t, "the server answers", func() error { return e2e.ErrorOf(e2e.Ask(at[i], "PING")) })
			return p
		}
		state := func() (s *node.State, err error) {
			r, err := e2e.Ask(at[1], "CLUSTER", "STATE")
			if err == nil {
				err = json.Unmarshal(r.Str, &s)
			}
			return s, err
		}
		first := start(0, at[0], "--quorate-initial-groups", "2")
		value := strings.Repeat("v", 100_000)
		const keys = 600
		e2e.Eventually(t, "clients can write", func() error { return e2e.ErrorOf(e2e.Ask(at[0], "SET", "0", value)) })
		conn := e2e.AwaitConn(t, at[0], nil, "PING")
		for i := range keys {
			if r := e2e.Do(t, conn, "SET", strconv.Itoa(i), value); r.IsError() {
				t.Fatalf("%s", r.Str)
			}
		}
		start(1, at[0], at[1])
		leaving := ""
		e2e.Eventually(t, "another node has the first shard", func() error {
			s, err := state()
			if err != nil || len(s.Nodes) != 2 {
				return fmt.Errorf("%+v %w", s, err)
			}
			i := slices.IndexFunc(s.Nodes, func(n node.NodeState) bool { return n.Address == at[0] })
			leaving = s.Nodes[i].ID
			g := s.Groups[slices.IndexFunc(s.Groups, func(g node.GroupState) bool { return g.ID == 1 })]
			if len(g.Members) != 2 || slices.ContainsFunc(g.Members, func(m node.MemberState) bool { return !m.Up || m.Behind > 0 }) {
				return fmt.Errorf("%+v", g)
			}
			return nil
		})
		e2e.Must(t, e2e.ErrorOf(e2e.Ask(at[1], "CLUSTER", "DRAIN", leaving)))
		e2e.Eventually(t, "the first node is drained", func() error {
			s, err := state()
			if err != nil {
				return err
			}
			if i := slices.IndexFunc(s.Nodes, func(n node.NodeState) bool { return n.ID == leaving }); s.Nodes[i].State != "drained" {
				return fmt.Errorf("it is %s", s.Nodes[i].State)
			}
			return nil
		})
		e2e.Must(t, first.Kill())
		e2e.Eventually(t, "the other one has everything", func() error {
			for i := range keys {
				if r, err := e2e.Ask(at[1], "STRLEN", strconv.Itoa(i)); err != nil || string(r.Raw) != ":100000\r\n" {
					return fmt.Errorf("key %d: %.100q %w", i, r.Raw, err)
				}
			}
			return nil
		})
	})
}

// TestDrainedNodeHasNoVote stops a node as soon as it counts as drained. Three nodes then shrink to one
// voter, in the shard and separately in the control group, and neither may still need that node.
func TestDrainedNodeHasNoVote(t *testing.T) {
	for i := range 3 {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3})
				at := c.Addr((i + 1) % 3)
				state := func() (s node.State, drained node.NodeState) {
					e2e.Must(t, json.Unmarshal(e2e.Reply(t, at, "CLUSTER", "STATE").Str, &s))
					return s, s.Nodes[slices.IndexFunc(s.Nodes, func(n node.NodeState) bool { return n.Address == c.Addr(i) })]
				}
				e2e.Text(t, at, "FAILOVER") // The control group may then have another leader than the shard.
				s, drained := state()
				e2e.AwaitText(t, at, "CLUSTER", "DRAIN", drained.ID)
				e2e.Must(t, poll.Every(t.Context(), time.Millisecond, e2e.Timeout, poll.Condition(func() bool {
					s, drained = state()
					return drained.State == "drained"
				})))
				for _, g := range s.Groups {
					if slices.ContainsFunc(g.Members, func(m node.MemberState) bool { return m.Node == drained.ID && m.Voter }) {
						t.Errorf("the drained node votes in group %d", g.ID)
					}
				}
				e2e.Must(t, c.Kill(i))
				e2e.AwaitText(t, at, "CLUSTER", "DRAIN", drained.ID, "REMOVE")
			})
		})
	}
}
