package transport

import (
	"testing"

	"github.com/quorate/quorate/fsm"
)

// TestWrongNumberOfReplies checks that a client never gets the reply to another command.
func TestWrongNumberOfReplies(t *testing.T) {
	for _, replies := range []string{"", ":1\r\n:2\r\n", "*2\r\n:1\r\n", "$5\r\nab\r\n"} {
		g := &faultyGroup{newFakeGroup(fsm.Options{}), func(u *fsm.Unit) { u.Reply.Buf = []byte(replies) }}
		_, addr := startServer(t, Options{Router: plainRouter{g}})
		c := dial(t, addr)
		c.send("INCR n")
		c.closed()
	}
}

// TestRepliesOnInTransaction expects what redis-server 7.0.15 sends.
func TestRepliesOnInTransaction(t *testing.T) {
	_, _, addr := plainServer(t)
	c := dial(t, addr)
	c.send("CLIENT REPLY OFF", "MULTI", "INCR n", "CLIENT REPLY ON", "EXEC", "INCR n")
	c.want("+OK\r\n:2\r\n")
}

// evictingGroup is always short of memory.
type evictingGroup struct {
	*fakeGroup
	evict func()
}

func (g *evictingGroup) Short() bool { return true }
func (g *evictingGroup) MakeRoom()   { g.evict() }

// TestMessageBeforeExec covers a pushed message that is written just before the reply to a transaction.
func TestMessageBeforeExec(t *testing.T) {
	started := make(chan *Server, 1)
	g := &evictingGroup{newFakeGroup(fsm.Options{}), func() { (<-started).hub.publish(channels, []byte("c"), []byte("m")) }}
	srv, addr := startServer(t, Options{Router: plainRouter{g}})
	started <- srv
	c := dial(t, addr)
	c.send("CLIENT REPLY SKIP", "HELLO 3", "SUBSCRIBE c", "MULTI", "PING", "EXISTS k", "EXEC")
	c.want(">3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n")
	c.want(">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n*2\r\n+PONG\r\n:0\r\n")
}
