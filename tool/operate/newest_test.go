package operate

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/tool/backup"
)

// stating is a node that says one after the other how the cluster is, the last one for ever, and OK to all else. It notes what it is asked.
type stating struct {
	mu     sync.Mutex
	states []*node.State
	asked  []string
}

func (s *stating) answer(request string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !strings.Contains(request, "STATE") {
		s.asked = append(s.asked, strings.Join(strings.Fields(request), " "))
		return "+OK\r\n"
	}
	text, _ := json.Marshal(s.states[0])
	if len(s.states) > 1 {
		s.states = s.states[1:]
	}
	return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text)
}

// cluster returns a tool that asks that node, and what it prints.
func (s *stating) cluster(t *testing.T) (*Cluster, *strings.Builder) {
	out := &strings.Builder{}
	return &Cluster{Access: backup.Access{Addr: serving(t, s.answer), Timeout: 5 * time.Second}, Out: out, Show: io.Discard}, out
}

// serving is a server that answers each request by a function.
func serving(t *testing.T, answer func(string) string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() { // ends with the listener
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { // ends when the client closes
				defer c.Close()
				for buf := make([]byte, 4096); ; {
					n, err := c.Read(buf)
					if err != nil {
						return
					}
					if _, err := io.WriteString(c, answer(string(buf[:n]))); err != nil {
						return
					}
				}
			}()
		}
	}()
	return l.Addr().String()
}

// TestShardsByTheNewestMap: a node that has just started may know an old slot map, by which nothing is on its way and all is as it should be.
func TestShardsByTheNewestMap(t *testing.T) {
	four, two := clusterOf(4096, 4096, 4096, 4096), clusterOf(8192, 8192)
	four.Confirmed, two.Confirmed = "yes", "yes"
	old := clusterOf(8192, 8192)
	old.Confirmed = "no"
	moving := clusterOf(4096, 4096, 4096, 4096)
	moving.Confirmed = "yes"
	moving.Moves = []*node.MoveState{{ID: "m", State: "moving", Group: 1, To: moving.Nodes[0].ID, Slots: moving.Groups[2].Slots, Total: 4096, Left: 4096},
		{ID: "n", State: "moving", Group: 2, To: moving.Nodes[1].ID, Slots: moving.Groups[3].Slots, Total: 4096, Left: 4096}}
	s := &stating{states: []*node.State{four, old, old, moving, old, moving, two}}
	c, out := s.cluster(t)
	if err := c.Shards(t.Context(), 2, MoveOptions{Rate: -1}); err != nil || !strings.Contains(out.String(), "The server has 2 shards.") {
		t.Errorf("%v\n%s", err, out)
	}
	if len(s.states) > 1 {
		t.Errorf("it said so before the slots had moved: %d states were left", len(s.states)-1)
	}
	// Somebody else has changed it meanwhile.
	s = &stating{states: []*node.State{four, moving, four}}
	c, out = s.cluster(t)
	if err := c.Shards(t.Context(), 2, MoveOptions{Rate: -1}); err == nil || !strings.Contains(err.Error(), "the server has 4 shards") {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestFirstDivision: who gives a plain server its first shards hears beforehand what that means for clients, once.
func TestFirstDivision(t *testing.T) {
	one, two := clusterOf(16384), clusterOf(8192, 8192)
	for _, s := range []*node.State{one, two} {
		s.Mode, s.Confirmed = "plain", "yes"
	}
	for _, states := range [][]*node.State{{one, two}, {two, two}, {two, one}} {
		c, out := (&stating{states: states}).cluster(t)
		c.Show = out
		if err := c.Shards(t.Context(), shardsAfter(states[1]), MoveOptions{Rate: -1}); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if said := strings.Count(out.String(), shardingNotice); (said == 1) != (states[0] == one) || said > 1 {
			t.Errorf("from %d to %d shards it is said %d times:\n%s", shardsAfter(states[0]), shardsAfter(states[1]), said, out)
		}
	}
}

// TestRebalanceWaitsForLeaders: groups that are about to get other leaders take their slots along, so the slots are counted again.
func TestRebalanceWaitsForLeaders(t *testing.T) {
	before, after := clusterOf(8192, 0, 8192), clusterOf(8192, 0, 8192)
	before.Groups[0].Slots = []slots.Range{{First: 0, Last: 4095}} // two groups of the first node, and none of the second
	before.Groups = append(before.Groups, node.GroupState{ID: 9, Preferred: before.Nodes[0].ID, Slots: []slots.Range{{First: 4096, Last: 8191}}})
	if !leadersMove(before) || leadersMove(after) {
		t.Error("a node that leads two groups keeps them, or one that leads one gives it away")
	}
	after.Confirmed = "yes"
	even := clusterOf(5461, 5461, 5462)
	s := &stating{states: []*node.State{after, before, before, even}}
	c, out := s.cluster(t)
	if err := c.Rebalance(t.Context(), nil, false, MoveOptions{Rate: -1}); err != nil || !strings.Contains(out.String(), "The slots are balanced") || s.asked != nil {
		t.Errorf("%v, asked %q\n%s", err, s.asked, out)
	}
}

// TestDenseStays: where one node is to lead all shards no slot moves to another one, as it would come back.
func TestDenseStays(t *testing.T) {
	dense := clusterOf(16384, 0, 0)
	dense.Placement = string(slots.Dense)
	s := &stating{states: []*node.State{dense}}
	c, out := s.cluster(t)
	if err := c.Rebalance(t.Context(), nil, false, MoveOptions{Rate: -1}); err != nil || !strings.Contains(out.String(), "Nothing to move: one node") {
		t.Errorf("%v\n%s", err, out)
	}
	for what, err := range map[string]error{
		"weights": c.Rebalance(t.Context(), map[string]float64{"bbb": 2}, false, MoveOptions{Rate: -1}),
		"move":    c.Move(t.Context(), []slots.Range{{First: 0, Last: 9}}, "bbb", MoveOptions{Rate: -1}),
	} {
		if err == nil || !strings.Contains(err.Error(), "--placement sparse") {
			t.Errorf("%s: %v", what, err)
		}
	}
	if s.asked != nil {
		t.Errorf("it asked for %q", s.asked)
	}
}
