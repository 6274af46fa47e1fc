package transport

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/test/seeds"
)

// socketBuffer is small enough for a few MiB to block a connection, whatever the system's default.
const socketBuffer = 128 << 10

// narrow limits the kernel's buffers at both ends of the connection, and returns its session.
func narrow(t *testing.T, s *Server, c *client) *Session {
	t.Helper()
	c.SetDeadline(time.Now().Add(time.Minute))
	c.do("PING", "+PONG\r\n")
	own := c.Conn
	if secure, ok := own.(interface{ NetConn() net.Conn }); ok {
		own = secure.NetConn()
	}
	for _, session := range s.sessions.all() {
		if session.addr != own.LocalAddr().String() {
			continue
		}
		for _, conn := range []net.Conn{own, socketOf(session.conn)} {
			socket := conn.(interface {
				SetReadBuffer(int) error
				SetWriteBuffer(int) error
			})
			if socket.SetReadBuffer(socketBuffer) != nil || socket.SetWriteBuffer(socketBuffer) != nil {
				t.Fatal("cannot set the socket's buffers")
			}
		}
		return session
	}
	t.Fatal("the connection has no session")
	return nil
}

// newFakeSession returns a session on a connection that supports neither deadlines nor concurrent
// use. It never reads ahead, which it otherwise would if the scheduler delayed a write.
func newFakeSession(srv *Server, conn net.Conn, id int64) *Session {
	s := newSession(srv, conn, id)
	s.in.ahead.timer = time.AfterFunc(0, func() {})
	return s
}

// echoes returns n different commands with arguments of the given size, and their replies.
func echoes(n, size int) (requests, replies string) {
	var in, out strings.Builder
	for i := range n {
		bulk := fmt.Sprintf("$%d\r\n%08d%s\r\n", size, i, strings.Repeat("v", size-8))
		in.WriteString("*2\r\n$4\r\nECHO\r\n" + bulk)
		out.WriteString(bulk)
	}
	return in.String(), out.String()
}

func TestPipelineSentBeforeReading(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	small, smallReplies := echoes(20_000, 100)
	large, largeReplies := echoes(3, largeData()+1)
	value := "$50000\r\n" + strings.Repeat("v", 50_000) + "\r\n"
	for name, p := range map[string]struct{ requests, replies string }{
		"small commands": {small, smallReplies},
		"large commands": {large, largeReplies},
		"writes and reads": {strings.Repeat("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n"+value+"GET k\r\n", 60),
			strings.Repeat("+OK\r\n"+value, 60)},
		"a blocking command": {large + "BLPOP none 0.01\r\n" + small, largeReplies + "*-1\r\n" + smallReplies},
	} {
		t.Run(name, func(t *testing.T) {
			for _, c := range []*client{dial(t, s.plain), s.dialTLS(t, "")} {
				narrow(t, s.Server, c)
				c.send(p.requests)
				c.want(p.replies)
				c.do("PING", "+PONG\r\n")
				waitFor(t, "the queue is released", func() bool { return s.queuedBytes.Load() == 0 })
			}
		})
	}
}

// TestPipelineBehindUnreadMessage sends a pipeline while the writer of push messages is blocked.
func TestPipelineBehindUnreadMessage(t *testing.T) {
	s, _, addr := plainServer(t)
	c, publisher := dial(t, addr), dial(t, addr)
	session := narrow(t, s, c)
	c.do("SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
	message := strings.Repeat("m", 2<<20)
	publisher.args("PUBLISH", "c", message)
	waitFor(t, "the message is being written", func() bool { return session.out.queue.unsent.Load() > socketBuffer })
	if n := s.Stats().OutputBuffers; n < socketBuffer {
		t.Errorf("the statistics show only %d unread bytes", n)
	}
	requests, replies := echoes(2000, 1000)
	c.send("UNSUBSCRIBE", requests)
	c.want(fmt.Sprintf("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$%d\r\n%s\r\n", len(message), message))
	c.want("*3\r\n$11\r\nunsubscribe\r\n$1\r\nc\r\n:0\r\n" + replies)
}

// TestBacklogIsNotCopied sends a health check from a subscriber that lags.
func TestBacklogIsNotCopied(t *testing.T) {
	s, _, addr := plainServer(t)
	c, publisher := dial(t, addr), dial(t, addr)
	session := narrow(t, s, c)
	c.do("SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
	message := strings.Repeat("m", 20_000)
	for range 200 {
		publisher.args("PUBLISH", "c", message)
		publisher.want(":1\r\n")
	}
	c.send("PING")
	waitFor(t, "the command has arrived", func() bool { return session.in.ahead.state.Load() != readAheadOff })
	for range 200 {
		c.want("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$20000\r\n" + message + "\r\n")
		if n := session.out.buffer.meter.Held(); n > int64(copiedQueue()) {
			t.Fatalf("%d bytes were copied for one write", n)
		}
	}
	c.want("*2\r\n$4\r\npong\r\n$0\r\n\r\n")
}

func TestPipelineExceedsQueryBuffer(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	s.Limits().QueryBuffer.Store(1 << 20)
	c := dial(t, s.plain)
	narrow(t, s.Server, c)
	requests, _ := echoes(6000, 1000)
	if _, err := io.WriteString(c, requests); err == nil {
		t.Error("the whole pipeline was accepted")
	}
	if log := s.log.String(); !strings.Contains(log, "client-query-buffer-limit") {
		t.Errorf("the log does not name the limit: %s", log)
	}
	waitFor(t, "the memory is released", func() bool { return s.Stats().InputBuffers == 0 })
}

// TestQueuedInputBudget checks that the largest holder is closed, not the client that came last.
func TestQueuedInputBudget(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	s.Limits().QueuedInput.Store(8 << 20)
	greedy, modest := dial(t, s.plain), dial(t, s.plain)
	session := narrow(t, s.Server, greedy)
	narrow(t, s.Server, modest)
	requests, replies := echoes(4000, 1000)
	greedy.send(requests, requests)
	modest.send(requests)
	waitFor(t, "the largest holder is closed", session.killed.Load)
	modest.want(replies)
	if log := s.log.String(); !strings.Contains(log, "budget for queued input (8388608 bytes)") {
		t.Errorf("the log does not name the limit: %s", log)
	}
	waitFor(t, "the memory is released", func() bool { return s.queuedBytes.Load() == 0 })
}

func TestInputQueueKeepsOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	q := inputQueue{total: new(atomic.Int64)}
	var model bytes.Buffer
	for i := range 2000 {
		data := bytes.Repeat([]byte{byte(i), byte(i + 1)}, r.IntN(1<<r.IntN(16)))
		if r.IntN(4) == 0 {
			if got := data[:q.take(data)]; !bytes.Equal(got, model.Next(len(data))) {
				t.Fatalf("step %d: took the wrong %d bytes", i, len(got))
			}
			continue
		}
		if q.full() {
			q.grow(1 << 30)
		}
		n, err := q.receive(loopConn{data: data})
		model.Write(data[:n])
		held := q.total.Load()
		if err != nil || q.size != model.Len() || held < int64(q.size) || held > int64(q.size+2*maxInputChunk) {
			t.Fatalf("step %d: size %d in %d bytes, want %d (%v)", i, q.size, held, model.Len(), err)
		}
	}
}
