package transport

import (
	"bytes"
	"fmt"
	"math"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/fsm"
)

// leastAllocated returns the fewest bytes that one of several calls of f allocates. An average
// would be unreliable, because pools drop buffers at random under the race detector.
func leastAllocated(f func()) uint64 {
	least := uint64(math.MaxUint64)
	for range 30 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

func TestReplyBuffersAreReused(t *testing.T) {
	g := newFakeGroup(fsm.Options{})
	_, addr := startServer(t, Options{Router: plainRouter{g}})
	for _, c := range []struct{ size, pipeline int }{{4 << 10, 32}, {64 << 10, 1}, {64 << 10, 20}, {1 << 20, 1}} {
		dial(t, addr).do(setRequest(patterned(c.size)), "+OK\r\n")
		s := loopSession(t, g, strings.Repeat("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", c.pipeline))
		got := leastAllocated(func() {
			if came, _ := s.read(); !came || !s.round() {
				t.Fatal("the session ended")
			}
		})
		if got > 4096 || cap(s.out.Buf) > keepOutput() {
			t.Errorf("%+v: a round allocates %d bytes and keeps %d", c, got, cap(s.out.Buf))
		}
	}
}

// readerConn delivers the content of a reader.
type readerConn struct {
	quietConn
	r bytes.Reader
}

func (c *readerConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func TestInputBuffersAreReused(t *testing.T) {
	in, conn, value := input{total: new(atomic.Int64)}, &readerConn{}, patterned(1<<20)
	request := []byte(setRequest(value))
	got := leastAllocated(func() {
		var args [][]byte
		for conn.r.Reset(request); args == nil; args, _, _ = in.next(frameLimits{maxBulk: 1 << 30}) {
			if _, err := in.fill(conn, true, 1<<30, 0); err != nil {
				t.Fatal(err)
			}
		}
		if string(args[2]) != value {
			t.Fatal("the value has changed")
		}
	})
	if in.compact(); got > 4096 || in.total.Load() > usualInput {
		t.Errorf("a request allocates %d bytes and keeps %d", got, in.total.Load())
	}
}

// TestReusedBuffersStayPrivate checks that clients that share the pools get only their own data.
func TestReusedBuffersStayPrivate(t *testing.T) {
	_, _, addr := plainServer(t)
	for i := range 4 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			c := dial(t, addr)
			c.do(fmt.Sprint("SELECT ", i), "+OK\r\n")
			for _, size := range []int{1 << 20, 70 << 10, 1 << 20, 300 << 10, 1 << 20} {
				value := strings.Repeat(fmt.Sprint(i), size)
				c.do("MULTI\r\n"+setRequest(value), "+OK\r\n+QUEUED\r\n")
				c.do("GET k\r\nEXEC", "+QUEUED\r\n*2\r\n+OK\r\n"+bulkReply(value))
			}
		})
	}
}
