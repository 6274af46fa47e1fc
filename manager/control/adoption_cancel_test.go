package control

import (
	"encoding/json"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/control/controltest"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// TestGiveBackRestartsLateVoter cancels the adoption of a one-node cluster. The member joins just as
// it is stopped, and the cluster then has no majority without it.
func TestGiveBackRestartsLateVoter(t *testing.T) { testGiveBack(t) }

// TestGiveBackWithoutFirstNode cancels an adoption while the first original node is failing.
func TestGiveBackWithoutFirstNode(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	hangUp := func(conn redcon.Conn, _ redcon.Command) { _ = conn.Close() }
	go func() { _ = redcon.Serve(listener, hangUp, nil, nil) }() // It ends with the listener.
	testGiveBack(t, &state.Former{ID: "failing", Address: listener.Addr().String()})
}

// testGiveBack cancels the adoption of a server with the failing nodes and one that responds.
func testGiveBack(t *testing.T, failing ...*state.Former) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	c := clustertest.New(t, 3)
	c.Set(t, func(s *state.State) {
		former := &state.Former{ID: "former", Address: listener.Addr().String()}
		s.Databases[1] = &state.Database{ID: 1, Status: state.Changing,
			Adoption: &state.Adoption{Off: true, Nodes: append(failing, former)},
			Wanted:   state.Wanted{Name: "db", Port: 12000, Shards: 1, Cluster: true}}
		s.AddMember(s.Databases[1], 1)
	})
	var joined, removed, userDeleted atomic.Bool
	serve := func(conn redcon.Conn, cmd redcon.Command) {
		s := c.State()
		d := s.Databases[1]
		stopped := d.RunsOn(1) == nil
		joined.CompareAndSwap(false, stopped)
		switch text := string(cmd.Raw); {
		case strings.Contains(text, "STATE"):
			layout := shards.Layout{Nodes: []shards.Node{{ID: "former"}}}
			for _, node := range failing {
				layout.Nodes = append(layout.Nodes, shards.Node{ID: node.ID})
			}
			if joined.Load() && !removed.Load() {
				layout.Nodes = append(layout.Nodes, shards.Node{ID: "member", Address: s.HostOf(d, d.Members[0])})
			}
			encoded, _ := json.Marshal(layout)
			conn.WriteBulk(encoded)
		case strings.Contains(text, "DRAIN") && !stopped:
			removed.Store(true)
			conn.WriteString("OK")
		case strings.Contains(text, "DELUSER"):
			userDeleted.Store(true)
			conn.WriteInt(1)
		default:
			conn.WriteError("ERR the control group has no leader at the moment")
		}
	}
	go func() { _ = redcon.Serve(listener, serve, nil, nil) }() // It ends with the listener.
	b := &Databases{Cluster: c, Machines: &controltest.Machines{}, Log: hclog.NewNullLogger()}
	for steps := 0; c.State().Databases[1].Status != state.Deleting; steps++ {
		if err := b.giveBack(t.Context(), c.State(), c.State().Databases[1]); steps == 10 {
			t.Fatalf("the server is not returned: %v", err)
		}
	}
	if !removed.Load() {
		t.Error("the member was not removed")
	}
	userDeleted.Store(false) // The manager may have died as soon as it had stored the status.
	if err := b.finishDeletion(t.Context(), c.State().Databases[1]); err != nil || !userDeleted.Load() {
		t.Errorf("the adoption user is left: %v", err)
	}
}
