package transport

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// TestHold: commands wait until it is known whom the server follows, but for PING, which others begin with. While data is loaded they
// hear so at once, however long that takes, and no other node is let in.
func TestHold(t *testing.T) {
	var loading atomic.Bool
	loading.Store(true)
	srv, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Loading: func(int) bool { return loading.Load() },
		Table: NewTable(&Command{Run: ReplConf, Spec: command.Spec{Name: "REPLCONF", Arity: -1, Group: "server", Flags: command.Admin | command.Loading}}),
		Admit: func(JoinRequest) (int, string, error) { return 1, "x", nil }})
	srv.Hold()
	c := dial(t, addr)
	c.do("set k v", "-"+errLoading+"\r\n")
	loading.Store(false)
	c.do("replconf quorate-node "+strings.Repeat("ab", 20)+" 3 replica", "-TRYAGAIN this server is still checking whether it must replicate another server\r\n")
	c.send("set k v")
	dial(t, addr).do("ping", "+PONG\r\n")
	if n := c.r.Buffered(); n > 0 {
		t.Errorf("%d bytes came before Release", n)
	}
	srv.Release()
	c.want("+OK\r\n")
}
