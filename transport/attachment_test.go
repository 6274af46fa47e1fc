package transport

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/pin"
	"github.com/quorate/quorate/store"
)

// attachingGroup calls after when a read has attached a string and has released the lock.
type attachingGroup struct {
	*fakeGroup
	after func(u *fsm.Unit) error
	last  atomic.Pointer[[]byte] // the last attached string
}

func (g *attachingGroup) Do(u *fsm.Unit) error {
	err := g.fakeGroup.Do(u)
	if a, ok := u.Reply.Attacher.(*attachment); ok && a.value != nil {
		g.last.Store(new(a.value))
		if g.after != nil {
			return g.after(u)
		}
	}
	return err
}

// released waits until a string has been attached and is no longer pinned.
func (g *attachingGroup) released(t *testing.T) {
	t.Helper()
	eventually(t, "a string was attached and released", func() bool {
		last := g.last.Load()
		return last != nil && !pin.Held(*last)
	})
	g.last.Store(nil)
}

func bulkReply(value string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(value), value) }

func setRequest(value string) string { return "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n" + bulkReply(value) }

// patterned returns n bytes in which a misplaced chunk is noticed.
func patterned(n int) string { return strings.Repeat("abcdefghijklm", n/13+1)[:n] }

func TestAttachedReplies(t *testing.T) {
	g, sizes := &attachingGroup{fakeGroup: newFakeGroup(fsm.Options{})}, &largeList{}
	_, addr := startServer(t, Options{Router: plainRouter{g}, Sizes: sizes})
	for _, size := range []int{pin.MinBytes, largeData() - bulkOverhead, largeData(), largeData() + 99} {
		c, value := dial(t, addr), patterned(size)
		reply := bulkReply(value)
		c.do(setRequest(value), "+OK\r\n")
		c.do("GET k", reply)
		c.do("PING\r\nGET k", "+PONG\r\n"+reply)
		g.released(t)
		sizes.mu.Lock()
		if got := sizes.lines[len(sizes.lines)-1]; got != fmt.Sprint("GET 4 ", len(reply)) {
			t.Errorf("a reply of %d bytes is reported as %q", len(reply), got)
		}
		sizes.mu.Unlock()
		c.do("GET k\r\nGET k\r\nPING", reply+reply+"+PONG\r\n")
		c.do("MULTI\r\nGET k\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n"+reply)
		c.send("CLIENT REPLY SKIP", "GET k")
		c.do("GET missing", "$-1\r\n")
	}
}

// TestAttachmentSurvivesWrites changes the key after the read, but before its reply is written.
func TestAttachmentSurvivesWrites(t *testing.T) {
	resume := make(chan error, 1)
	defer close(resume)
	g := &attachingGroup{fakeGroup: newFakeGroup(fsm.Options{})}
	g.after = func(*fsm.Unit) error { return <-resume }
	_, addr := startServer(t, Options{Router: plainRouter{g}})
	reader, value := dial(t, addr), patterned(pin.MinBytes)
	for _, write := range []string{
		setRequest(strings.ToUpper(value)), "SETRANGE k 1 X", "SETBIT k 0 1", "BITFIELD k SET u8 0 1",
		"APPEND k X\r\nSETBIT k 0 1", "RENAME k j\r\nSETRANGE j 1 X", "MOVE k 1\r\nSELECT 1\r\nSETBIT k 0 1",
		"FLUSHALL\r\n" + setRequest(strings.ToUpper(value)),
	} {
		reader.do(setRequest(value), "+OK\r\n")
		reader.send("GET k")
		eventually(t, "the string is attached", func() bool { return g.last.Load() != nil })
		if got := everything(t, addr, write+"\r\n"); got == "" || strings.Contains(got, "-") {
			t.Fatalf("%.40q: %q", write, got)
		}
		resume <- nil
		reader.want(bulkReply(value))
		g.released(t)
	}
}

// TestAttachmentDiscarded discards the first result of a read, as a shard does after a lease ends.
func TestAttachmentDiscarded(t *testing.T) {
	value := patterned(pin.MinBytes)
	for want, then := range map[string]func(*fakeGroup, *fsm.Unit) error{
		bulkReply(value): (*fakeGroup).Do,
		"$-1\r\n":        func(_ *fakeGroup, u *fsm.Unit) error { u.Reply.Null(); return nil },
		"-":              func(*fakeGroup, *fsm.Unit) error { return store.ErrNotLeader },
	} {
		g := &attachingGroup{fakeGroup: newFakeGroup(fsm.Options{})}
		g.after = func(u *fsm.Unit) error {
			u.Reply.Buf = u.Reply.Buf[:0]
			return then(g.fakeGroup, u)
		}
		_, addr := startServer(t, Options{Router: plainRouter{g}})
		c := dial(t, addr)
		c.do(setRequest(value), "+OK\r\n")
		c.do("GET k", want)
		g.released(t)
	}
}

func TestAttachmentOutputLimit(t *testing.T) {
	g := &attachingGroup{fakeGroup: newFakeGroup(fsm.Options{})}
	s, addr := startServer(t, Options{Router: plainRouter{g}})
	s.Limits().OutputHard.Store(pin.MinBytes)
	c := dial(t, addr)
	c.do(setRequest(patterned(pin.MinBytes)), "+OK\r\n")
	c.send("GET k")
	c.closed()
	g.released(t)
}

// TestAttachmentBudget checks that an unread attachment makes other large replies wait.
func TestAttachmentBudget(t *testing.T) {
	g := &attachingGroup{fakeGroup: newFakeGroup(fsm.Options{})}
	s, addr := startServer(t, Options{Router: plainRouter{g}})
	s.Limits().LargeReplies.Store(int64(3 * largeData()))
	c, slow, value := dial(t, addr), dial(t, addr), patterned(2*largeData())
	slow.do(setRequest(value), "+OK\r\n")
	for _, session := range s.sessions.all() {
		if session.addr == slow.LocalAddr().String() {
			session.conn.(interface{ SetWriteBuffer(int) error }).SetWriteBuffer(4096)
		}
	}
	slow.Conn.(*net.TCPConn).SetReadBuffer(4096)
	slow.do("GET k", "$")
	c.send("GET k")
	eventually(t, "the second reply waits", crowded(&s.largeReplies))
	slow.Close()
	c.want(bulkReply(value))
	g.released(t)
}
