package transport

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/command"
)

// TestNewcomer: other nodes are let in by REPLCONF quorate-node where the server takes in any, and it is no option
// elsewhere.
func TestNewcomer(t *testing.T) {
	table := func() *Table {
		return NewTable(&Command{Run: ReplConf, Spec: command.Spec{Name: "REPLCONF", Arity: -1, Group: "server", Flags: command.Admin}})
	}
	id := strings.Repeat("ab", 20)
	var came []JoinRequest
	_, addr := startServer(t, Options{Router: &slotRouter{}, Table: table(), Admit: func(n JoinRequest) (int, string, error) {
		came = append(came, n)
		if n.Level < 3 {
			return 0, "", errors.New("too old")
		}
		return 16379, "the-cluster", nil
	}})
	c := dial(t, addr)
	c.do("replconf quorate-node "+id+" 3 replica", "+OK 16379 the-cluster\r\n")
	c.do("replconf quorate-node "+id+" 3 witness", "+OK 16379 the-cluster\r\n")
	c.do("replconf quorate-node "+id+" 2 replica", "-ERR too old\r\n")
	c.do("replconf quorate-node "+id+" 0 replica", "-ERR Invalid feature level\r\n")
	c.do("replconf quorate-node "+id+" 3 king", "-ERR A node joins as either a replica or a witness\r\n")
	c.do("replconf quorate-node "+id[2:]+" 3 replica", "-ERR Invalid node ID\r\n")
	c.do("replconf quorate-node "+strings.ToUpper(id)+" 3 replica", "-ERR Invalid node ID\r\n")
	if want := []JoinRequest{{id, 3, false}, {id, 3, true}, {id, 2, false}}; len(came) != len(want) || came[0] != want[0] || came[1] != want[1] || came[2] != want[2] {
		t.Errorf("%+v asked to be let in, want %+v", came, want)
	}
	_, addr = startServer(t, Options{Router: &slotRouter{}, Table: table()})
	dial(t, addr).do("replconf quorate-node "+id+" 3 replica", "-ERR Unrecognized REPLCONF option: quorate-node\r\n")
}
