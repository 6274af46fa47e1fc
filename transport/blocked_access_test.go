package transport

import (
	"io"
	"testing"

	"github.com/quorate/quorate/fsm"
)

func TestBlockedCommandKeepsItsPlaceIfPermitted(t *testing.T) {
	addr, s, set := withUsers(t)
	set("app", "on", "nopass", "+@all", "~*")
	first, second, writer := dial(t, addr), dial(t, addr), dial(t, addr)
	first.do("AUTH app x", "+OK\r\n")
	first.send("BLPOP k 0")
	waiting(t, s, 1)
	second.send("BLPOP k 0")
	waiting(t, s, 2)
	set("app", "resetkeys", "~k")
	writer.do("RPUSH k a b", ":2\r\n")
	first.want("*2\r\n$1\r\nk\r\n$1\r\na\r\n")
	second.want("*2\r\n$1\r\nk\r\n$1\r\nb\r\n")

	first.send("BLPOP k 0", "LLEN k")
	waiting(t, s, 1)
	set("app", "-blpop")
	first.want(noPerm("run the 'blpop' command") + ":0\r\n")
}

// TestRevokedCommandWithoutWaiter covers a command that waits inside Group.Do, as in a secondary
// region.
func TestRevokedCommandWithoutWaiter(t *testing.T) {
	t.Parallel()
	g := newFakeGroup(fsm.Options{})
	g.gate = make(chan struct{})
	defer close(g.gate)
	s, addr := startServer(t, Options{Router: plainRouter{g}})
	c := dial(t, addr)
	c.send("BLPOP k 0")
	eventually(t, "the command is sent", func() bool { return g.waiting.Load() == 1 })
	change, err := s.Users().Set("default", []string{"resetkeys"})
	if err != nil {
		t.Fatal(err)
	}
	s.ApplyUsers(change, nil)
	if _, err := c.r.ReadByte(); err != io.EOF {
		t.Errorf("got %v, want a closed connection", err)
	}
	if !s.sessions.all()[0].abandoned() {
		t.Error("the shard cannot tell that the command was abandoned")
	}
}
