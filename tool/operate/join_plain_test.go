package operate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// addPlain runs "cluster add" for a fake server that has the given state and INFO replication, and
// that becomes a member after a few polls. It returns the output and what the server was sent.
func addPlain(t *testing.T, state *node.State, info string) (output, requests string) {
	t.Helper()
	server := &stating{states: []*node.State{state}}
	addr := serving(t, func(request string) string {
		if strings.Contains(request, "replication") {
			return fmt.Sprintf("$%d\r\n%s\r\n", len(info), info)
		}
		return server.answer(request)
	})
	before := &node.State{Cluster: "c", Mode: "plain", Confirmed: "yes"}
	joined := &node.State{
		Cluster: "c", Mode: "plain", Confirmed: "yes",
		Nodes:  []node.NodeState{{ID: "new", Address: addr, Up: true}},
		Groups: []node.GroupState{{ID: slots.FirstGroup, Members: []node.MemberState{{Node: "new", Up: true}}}},
	}
	c, out := (&stating{states: []*node.State{before, before, before, joined}}).cluster(t)
	c.Show = out
	if err := c.Add(t.Context(), addr, ""); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	server.mu.Lock()
	defer server.mu.Unlock()
	return out.String(), strings.Join(server.asked, "\n")
}

// TestJoinWithoutConnection checks that "cluster add" prints once why the new server cannot connect
// to the primary, and stays silent during a normal synchronization.
func TestJoinWithoutConnection(t *testing.T) {
	for _, c := range []struct{ syncing, down, warnings int }{{0, 9, 1}, {0, 1, 0}, {1, 9, 0}} {
		info := fmt.Sprintf("# Replication\r\nmaster_sync_in_progress:%d\r\nmaster_link_down_since_seconds:%d\r\n"+
			"quorate_follow_last_error:WRONGPASS\r\n", c.syncing, c.down)
		output, requests := addPlain(t, &node.State{Mode: "plain"}, info)
		if got := strings.Count(output, "keeps trying: WRONGPASS"); got != c.warnings {
			t.Errorf("%+v: got %d warnings:\n%s", c, got, output)
		}
		if !strings.Contains(requests, "REPLICAOF") {
			t.Errorf("%+v: no REPLICAOF in:\n%s", c, requests)
		}
	}
}

// TestAutomaticJoin checks that a node that is already joining gets no REPLICAOF, which would make
// it refuse writes.
func TestAutomaticJoin(t *testing.T) {
	for _, state := range []*node.State{
		{Mode: "plain", Reason: "this node has just started"},
		{Mode: "plain", Cluster: "c", Nodes: []node.NodeState{{ID: "old"}, {ID: "new"}}},
	} {
		if _, requests := addPlain(t, state, ""); strings.Contains(requests, "REPLICAOF") {
			t.Errorf("%+v was sent:\n%s", state, requests)
		}
	}
}
