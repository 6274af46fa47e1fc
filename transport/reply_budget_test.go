package transport

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
)

const testReplyBudget = 4 << 20

// almostLarge is just too small for the budget of large replies.
var almostLarge = strings.Repeat("v", 1_000_000)

// TestReadsWaitForReplyBudget fills the budget with clients that do not read.
func TestReadsWaitForReplyBudget(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	s.PauseJanitor(true)
	s.Limits().ReplyBuffers.Store(testReplyBudget)
	late := dial(t, s.plain)
	late.args("SET", "k", almostLarge)
	late.want("+OK\r\n")
	for range 4 {
		c := dial(t, s.plain)
		session := narrow(t, s.Server, c)
		c.send("MGET k")
		waitFor(t, "the reply is being written", func() bool { return session.out.queue.unsent.Load() > socketBuffer })
	}
	late.send("PING", "STRLEN k", "MGET k", "EXISTS k")
	waitFor(t, "the next large read waits", func() bool { return s.replies.Waiting() == 1 })
	for command, reply := range map[string]string{"DBSIZE": ":1\r\n", "EXISTS k none": ":1\r\n", "DEL none": ":0\r\n"} {
		dial(t, s.plain).do(command, reply) // A new client's small commands do not wait.
	}
	s.tidy(time.Now().Add(time.Minute))
	late.want("+PONG\r\n:1000000\r\n*1\r\n$1000000\r\n" + almostLarge + "\r\n:1\r\n")
	if log := s.log.String(); !strings.Contains(log, "budget for reply buffers (4194304 bytes)") {
		t.Errorf("the log does not name the limit: %s", log)
	}
	waitFor(t, "the memory is released", func() bool { return s.replies.Used() == 0 })
}

// TestUnrepeatableRepliesAreBounded covers each kind of reply that cannot wait for memory.
func TestUnrepeatableRepliesAreBounded(t *testing.T) {
	const blocked = "XREAD BLOCK 0 STREAMS x 0"
	for _, command := range []string{"GETEX k EX 1000", blocked, "MULTI\r\nGET k\r\nEXEC",
		`EVAL "return redis.call('get', 'k')" 1 k`, "*2\r\n$4\r\nECHO\r\n$1000000\r\n" + almostLarge} {
		s, _, addr := plainServer(t)
		s.PauseJanitor(true)
		s.Limits().ReplyBuffers.Store(testReplyBudget)
		writer := dial(t, addr)
		writer.args("SET", "k", almostLarge)
		writer.want("+OK\r\n")
		sessions := make([]*Session, 20)
		for i := range sessions {
			c := dial(t, addr)
			sessions[i] = narrow(t, s, c)
			c.send(command)
		}
		if command == blocked {
			waitFor(t, "all are blocked", func() bool { return int(s.blocked.Load()) == len(sessions) })
			writer.args("XADD", "x", "1", "f", almostLarge)
			writer.want("$3\r\n1-0\r\n")
		}
		for _, c := range sessions {
			waitFor(t, "the command is answered", func() bool {
				const errorLength = 40
				return c.out.queue.unsent.Load() > socketBuffer || c.out.queue.sent.Load() > errorLength || c.killed.Load()
			})
		}
		var unread int64
		for _, c := range sessions {
			if !c.killed.Load() {
				unread += c.out.queue.unsent.Load()
			}
			c.kill()
		}
		if unread < testReplyBudget/2 || unread > 3*testReplyBudget {
			t.Errorf("%.30q: %d bytes of replies are unread", command, unread)
		}
		waitFor(t, "the memory is released", func() bool { return s.replies.Used() == 0 })
	}
}

// TestDroppedReplyRunsConnectionCommands checks that "was executed" also holds for SELECT.
func TestDroppedReplyRunsConnectionCommands(t *testing.T) {
	s, _, addr := plainServer(t)
	c := dial(t, addr)
	c.args("SET", "k", almostLarge)
	c.want("+OK\r\n")
	s.Limits().ReplyBuffers.Store(testReplyBudget)
	other := s.replies.NewMeter(budget.Granted)
	defer other.Close()
	other.Hold(3 * testReplyBudget)
	c.send("MULTI", "GET k", "SELECT 1", "SET n 1", "EXEC", "EXISTS n")
	c.want("+OK\r\n" + strings.Repeat("+QUEUED\r\n", 3) + "-" + fsm.ErrExecutedWithoutReply + "\r\n:1\r\n")
}
