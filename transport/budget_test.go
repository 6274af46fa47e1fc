package transport

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
)

// claimant returns a share of b for a session that lives.
func claimant(b *budget.Budget) *share {
	return &share{Share: budget.Share{Budget: b}, stopping: func() bool { return false }}
}

// crowded returns the condition that a share of b is waiting.
func crowded(b *budget.Budget) func() bool { return func() bool { return b.Waiting() > 0 } }

// TestBudgetStuck: whose client moves too little is found while others wait, and only then.
func TestBudgetStuck(t *testing.T) {
	b := budget.New(10)
	moves, still, waits := claimant(b), claimant(b), claimant(b)
	moves.take(5, true)
	still.take(5, true)
	moves.await()
	still.await()
	later := time.Now().Add(contendedTimeout)
	if still.stuck(later) {
		t.Error("a share is stuck although none waits")
	}
	ended := make(chan bool)
	go func() { ended <- waits.take(5, true) }()
	eventually(t, "it waits", crowded(b))
	still.progress(leastMove - 1)
	time.Sleep(time.Millisecond) // the clock has to go on between the two
	later = time.Now().Add(contendedTimeout)
	moves.progress(leastMove)
	if !still.stuck(later) || moves.stuck(later) {
		t.Error("the wrong share is stuck")
	}
	still.Give(5)
	if !<-ended {
		t.Error("the one that waited has no turn")
	}
}

// TestLargeRequestsWait: more large requests than there is memory for are all answered, and small ones
// go on meanwhile.
func TestLargeRequestsWait(t *testing.T) {
	limits := NewLimits()
	limits.LargeRequests.Store(8 << 20)
	s, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Limits: limits})
	const clients, size = 12, 4 << 20
	value := bytes.Repeat([]byte("x"), size)
	answers := make(chan string, clients)
	var peak atomic.Int64
	for i := range clients {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() {
			fmt.Fprintf(c, "*3\r\n$3\r\nSET\r\n$2\r\nk%d\r\n$%d\r\n", i%10, size)
			c.Write(value)
			io.WriteString(c, "\r\n")
			reply := make([]byte, 100)
			n, _ := c.Read(reply)
			answers <- string(reply[:n])
		}()
	}
	for range clients {
		if out := everything(t, addr, "ping\r\n"); out != "+PONG\r\n" {
			t.Errorf("a small request: %q", out)
		}
		peak.Store(max(peak.Load(), s.inputBytes.Load()))
		if got := <-answers; got != "+OK\r\n" {
			t.Fatalf("a large request: %q", got)
		}
	}
	if most := int64(8<<20 + size + clients<<20); peak.Load() > most {
		t.Errorf("input buffers took %d bytes, more than %d", peak.Load(), most)
	}
	eventually(t, "the memory is free again", func() bool { return s.largeRequests.Used() == 0 })
}

// TestLargeRepliesWait: clients that ask for much and read nothing are held up before their reads have run; whoever reads
// gets everything, in order.
func TestLargeRepliesWait(t *testing.T) {
	limits := NewLimits()
	limits.LargeReplies.Store(16 << 20)
	s, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Limits: limits})
	value := strings.Repeat("0123456789abcdef", 2<<20/16)
	if out := everything(t, addr, fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n", len(value), value)); out != "+OK\r\n" {
		t.Fatal(out)
	}
	for range 30 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		io.WriteString(c, strings.Repeat("get k\r\n", 50))
	}
	eventually(t, "some wait", crowded(&s.largeReplies))
	if used, most := s.Stats().OutputBuffers, int64(16<<20+4<<20); used > most {
		t.Errorf("%d bytes of replies are under way, more than %d", used, most)
	}
	if out := everything(t, addr, "ping\r\nset a b\r\nget a\r\n"); out != "+PONG\r\n+OK\r\n$1\r\nb\r\n" {
		t.Errorf("small ones meanwhile: %q", out)
	}
	for _, c := range s.sessions.all() {
		c.kill()
	}
	want := strings.Repeat(fmt.Sprintf("$%d\r\n%s\r\n", len(value), value), 3)
	if out := everything(t, addr, "get k\r\nget k\r\nping\r\nget k\r\nset k 1\r\nget k\r\n"); out != want[:2*len(want)/3]+"+PONG\r\n"+want[:len(want)/3]+"+OK\r\n$1\r\n1\r\n" {
		t.Errorf("replies of %d bytes: %.80q", len(out), out)
	}
	eventually(t, "the memory is free again", func() bool { return s.largeReplies.Used() == 0 })
}

// TestShortReplyHoldsShare checks that a client is found if it blocks others with a share that was
// taken for a large reply, although the reply is short.
func TestShortReplyHoldsShare(t *testing.T) {
	srv, _ := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}})
	client, conn := net.Pipe()
	s := newSession(srv, conn, 1)
	s.out.large.replies.Budget = budget.New(10)
	s.out.large.charge(10)
	s.OK()
	var ended sync.WaitGroup
	defer ended.Wait()
	defer client.Close()
	ended.Go(func() { s.write() })
	ended.Go(func() { claimant(s.out.large.replies.Budget).take(20, true) })
	eventually(t, "the client is stuck", func() bool { return s.out.large.replies.stuck(time.Now().Add(contendedTimeout)) })
}

// TestReplyPassesLargerOne checks that a reply that fits does not wait behind one that does not.
func TestReplyPassesLargerOne(t *testing.T) {
	s, _ := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}})
	for _, b := range []*budget.Budget{&s.largeReplies, &s.replies} {
		b.Limit.Store(100)
		slow := claimant(b)
		slow.take(80, true)
		var large sync.WaitGroup
		large.Go(func() { claimant(b).take(30, true) })
		eventually(t, "the large reply waits", crowded(b))
		if !claimant(b).take(2, false) {
			t.Error("the small reply has to wait")
		}
		slow.Give(80)
		large.Wait()
	}
}
