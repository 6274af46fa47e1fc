package transport

import (
	"testing"

	"github.com/quorate/quorate/fsm"
)

// An empty address is nobody's: it doesn't stand for everybody.
func TestClientKillOfNobody(t *testing.T) {
	_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}})
	c, other := dial(t, addr), dial(t, addr)
	other.do("PING", "+PONG\r\n")
	c.args("CLIENT", "KILL", "")
	c.want("-ERR No such client\r\n")
	c.args("CLIENT", "KILL", "ADDR", "", "SKIPME", "no")
	c.want(":0\r\n")
	c.args("CLIENT", "KILL", "LADDR", "")
	c.want(":0\r\n")
	c.do("PING", "+PONG\r\n")
	other.do("PING", "+PONG\r\n")
}

// TestClientKillAcrossNodes checks the old form of CLIENT KILL on several nodes. Every node without
// the client answers with an error, which must not reach the client or that node's statistics.
func TestClientKillAcrossNodes(t *testing.T) {
	remote, _, remoteAddr := plainServer(t)
	others := &oneServer{map[string]*Server{"remote": remote}}
	_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Others: others})
	c := dial(t, addr)
	c.do("CLIENT KILL 127.0.0.1:1", "-ERR No such client\r\n")
	for _, victim := range []*client{dial(t, addr), dial(t, remoteAddr)} {
		victim.do("PING", "+PONG\r\n")
		c.do("CLIENT KILL "+victim.LocalAddr().String(), "+OK\r\n")
		if _, err := victim.r.ReadByte(); err == nil {
			t.Error("the killed connection is still open")
		}
	}
	if n := remote.Stats().ErrorReplies; n != 0 {
		t.Errorf("the remote node counted %d error replies, want 0", n)
	}
}
