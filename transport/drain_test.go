package transport

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/fsm"
)

const shuttingDownReply = "-" + errShuttingDown + "\r\n"

// closeFor begins to close a server, and returns after the given time. The test waits for the rest.
func closeFor(t *testing.T, s *Server, d time.Duration) {
	closed := make(chan error)
	go func() { closed <- s.Close(t.Context()) }()
	t.Cleanup(func() { <-closed })
	eventually(t, "the limit has passed", func() bool {
		began := s.closedAt.Load()
		return began != nil && time.Since(*began) > d
	})
}

// TestDrainFinishesPipeline ends a session whose first command outlasts a limit. The rest of its pipeline
// has arrived and must get replies, because a library would otherwise repeat the first command.
func TestDrainFinishesPipeline(t *testing.T) {
	for name, c := range map[string]struct {
		pause  time.Duration
		secure bool
		reply  string
	}{
		"cutoff":          {cutoffAfter, false, "+OK\r\n"},
		"cutoff with TLS": {cutoffAfter, true, "+OK\r\n"},
		"refusal":         {refuseAfter, false, shuttingDownReply},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
			conn := dial(t, s.plain)
			if c.secure {
				conn = s.dialTLS(t, "")
			}
			s.group.gate = make(chan struct{})
			conn.send("INCR n", "PUBLISH channel message")
			eventually(t, "the write is under way", func() bool { return s.group.waiting.Load() == 1 })
			const parts, commands = 10, 60 // In the sizes in which redis-py sends them.
			for range parts {
				conn.send(slices.Repeat([]string{"SET k " + strings.Repeat("v", 93)}, commands)...)
			}
			closeFor(t, s.Server, c.pause)
			close(s.group.gate)
			conn.want(":1\r\n:0\r\n" + strings.Repeat(c.reply, parts*commands))
			conn.closed()
		})
	}
}

// refilledConn is a socket that its peer fills only after it has been found empty, as a proxy with a
// backlog does. It has no end.
type refilledConn struct {
	net.Conn
	reads int
}

func (c *refilledConn) TryRead(b []byte) (int, error) {
	if c.reads++; c.reads%2 == 0 {
		return 0, nil
	}
	return len(b), nil
}

func TestCutoffWaitsForBacklog(t *testing.T) {
	allowSlowParts(t)
	in := input{total: new(atomic.Int64)}
	in.client, in.totalLimit = &connection{conn: &refilledConn{}, counts: &counters{}}, new(atomic.Int64)
	in.limit, in.cutOff = func() int64 { return 1 << 30 }, true
	for part := range 3 {
		if n, err := in.receive(false); n == 0 {
			t.Fatalf("the input has ended before part %d: %v", part, err)
		}
		in.start = len(in.buf)
	}
}

// stepwiseGroup runs only the first operation of each batch, as happens with cross-shard commands.
type stepwiseGroup struct{ *fakeGroup }

func (g stepwiseGroup) Do(u *fsm.Unit) error {
	first := u.Part(u.Ops[0])
	if err := g.fakeGroup.Do(first); err != nil {
		return err
	}
	u.BeginReply(0)
	u.Reply.Append(first.Reply)
	u.EndAt(1)
	return nil
}

func TestDrainRefusesRestOfBatch(t *testing.T) {
	t.Parallel()
	g := stepwiseGroup{newFakeGroup(fsm.Options{})}
	g.gate = make(chan struct{})
	s, addr := startServer(t, Options{Router: plainRouter{g}})
	conn := dial(t, addr)
	conn.send("INCR n", "INCR n", "INCR n")
	eventually(t, "the write is under way", func() bool { return g.waiting.Load() == 1 })
	closeFor(t, s, refuseAfter)
	close(g.gate)
	conn.want(":1\r\n" + shuttingDownReply + shuttingDownReply)
	conn.closed()
}

// TestDrainWaitsForBusyClient checks that a client has time to read a reply after it has arrived. Node.js
// may send more first, and if that fails, it discards the reply and repeats the command.
func TestDrainWaitsForBusyClient(t *testing.T) {
	for name, size := range map[string]int{"small reply": 1, "reply in transit": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, g, addr := plainServer(t)
			conn := dial(t, addr)
			conn.do(fmt.Sprint("SETRANGE k ", size-1, " x"), fmt.Sprintf(":%d\r\n", size))
			arrives := time.Now()
			conn.send("GET k")
			eventually(t, "the read has begun", func() bool { return g.units.Load() == 2 })
			if size > 1 { // It does not fit into the client's socket.
				closeFor(t, s, lingerUnread)
				arrives = time.Now()
			}
			conn.want(fmt.Sprintf("$%d\r\n%sx\r\n", size, strings.Repeat("\x00", size-1)))
			if err := s.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(arrives); took < lingerUnread {
				t.Errorf("the socket was closed %v after the reply had arrived", took)
			}
		})
	}
}

// TestDrainFinishesMigrate closes a server while its MIGRATE waits for a slow target.
func TestDrainFinishesMigrate(t *testing.T) {
	s, _, addr := plainServer(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	c := dial(t, addr)
	c.do("SET k v", "+OK\r\n")
	c.send("MIGRATE 127.0.0.1 " + port + " k 0 60000")
	target, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	closeFor(t, s, 2*glance)
	fmt.Fprint(target, "+OK\r\n+OK\r\n") // For SELECT and RESTORE.
	c.want("+OK\r\n")
	_ = c.Close() // The server waits for this.
}
