package nonblock

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
)

// ways are what TCP connections can become.
var ways = map[string]func(net.Conn) net.Conn{"Conn": Conn, "Together": Together}

// pair returns the two ends of a connection.
func pair(t *testing.T) (a, b net.Conn) { return pairOf(t, Conn) }

// pairOf is pair for one of the ways.
func pairOf(t *testing.T, way func(net.Conn) net.Conn) (a, b net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	got := make(chan net.Conn, 1)
	go func() {
		c, err := l.Accept()
		if err != nil {
			t.Error(err)
		}
		got <- c
	}()
	a, err = net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	b = <-got
	t.Cleanup(func() { a.Close(); b.Close() })
	return way(way(a)), way(way(b)) // twice is the same
}

// TestConnCarries sends pieces of all sizes through both directions at once, with
// several writers at a time.
func TestConnCarries(t *testing.T) {
	for name, way := range ways {
		t.Run(name, func(t *testing.T) { connCarries(t, way) })
	}
}

func connCarries(t *testing.T, way func(net.Conn) net.Conn) {
	seed := seeds.New(t)
	a, b := pairOf(t, way)
	var wg sync.WaitGroup
	for i, ends := range [][2]net.Conn{{a, b}, {b, a}} {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		sent := make([]byte, 3<<20)
		for i := range sent {
			sent[i] = byte(r.Uint32())
		}
		wg.Go(func() {
			for rest := sent; len(rest) > 0; {
				n := min(len(rest), 1<<r.IntN(19))
				if r.IntN(2) == 0 {
					b := split(r, rest[:n])
					if err := WriteBuffers(ends[0], &b); len(b) > 0 || err != nil {
						t.Errorf("%d pieces of %d bytes are left: %v", len(b), n, err)
						return
					}
				} else if m, err := ends[0].Write(rest[:n]); m != n || err != nil {
					t.Errorf("wrote %d of %d: %v", m, n, err)
					return
				}
				rest = rest[n:]
			}
		})
		got := make([]byte, len(sent))
		sizes := rand.New(rand.NewPCG(seed, uint64(i)+2))
		wg.Go(func() {
			for n := 0; n < len(got); {
				m, err := ends[1].Read(got[n:min(len(got), n+1<<sizes.IntN(19))])
				if err != nil || m == 0 {
					t.Errorf("read %d: %v", m, err)
					return
				}
				n += m
			}
			if !bytes.Equal(got, sent) {
				t.Error("what came isn't what was sent")
			}
		})
	}
	wg.Wait()
}

// split returns b in up to 200 pieces, some of them empty.
func split(r *rand.Rand, b []byte) (pieces net.Buffers) {
	for len(pieces) < 199 {
		n := r.IntN(len(b)/(1+r.IntN(100)) + 1)
		pieces = append(pieces, b[:n])
		b = b[n:]
	}
	return append(pieces, b)
}

// TestConnEnds checks what a caller hears when the other end closes, is reset, when
// this end is closed, and of deadlines, also one that is set while it waits.
func TestConnEnds(t *testing.T) {
	for name, way := range ways {
		t.Run(name, func(t *testing.T) { connEnds(t, way) })
	}
}

func connEnds(t *testing.T, way func(net.Conn) net.Conn) {
	buf := make([]byte, 10)
	a, b := pairOf(t, way)
	b.Close()
	if n, err := a.Read(buf); n != 0 || err != io.EOF {
		t.Errorf("the other end closed: %d %v", n, err)
	}

	a, _ = pairOf(t, way)
	a.SetReadDeadline(time.Unix(1, 0))
	if _, err := a.Read(buf); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a deadline that is past: %v", err)
	}
	a.SetReadDeadline(time.Time{})
	waits := make(chan error)
	go func() {
		_, err := a.Read(buf)
		waits <- err
	}()
	a.SetReadDeadline(time.Now().Add(time.Millisecond))
	if err := <-waits; !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a deadline: %v", err)
	}
	var timeout net.Error
	_, err := a.Read(buf)
	if !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("not a time-out: %v", err)
	}
	a.SetDeadline(time.Time{})
	go func() {
		_, err := a.Read(buf)
		waits <- err
	}()
	a.Close()
	if err := <-waits; !errors.Is(err, net.ErrClosed) {
		t.Errorf("closed meanwhile: %v", err)
	}
	if _, err := a.Write(buf); !errors.Is(err, net.ErrClosed) {
		t.Errorf("write to a closed end: %v", err)
	}
	if err := WriteBuffers(a, &net.Buffers{buf}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("write of pieces to a closed end: %v", err)
	}

	a, b = pairOf(t, way)
	b.SetWriteDeadline(time.Now().Add(20 * time.Millisecond))
	n, err := 0, error(nil)
	for err == nil {
		n, err = b.Write(make([]byte, 64<<10)) // nobody reads
	}
	if n >= 64<<10 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("nobody reads: %d %v", n, err)
	}
	a.(interface{ SetLinger(int) error }).SetLinger(0)
	a.Close() // a reset
	b.SetDeadline(time.Time{})
	if _, err := b.Write(buf); err == nil {
		_, err = b.Read(buf)
		if err == nil || err == io.EOF {
			t.Errorf("after a reset: %v", err)
		}
	}
}

// TestConnOther: what isn't TCP stays what it is.
func TestConnOther(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	if Conn(a) != a {
		t.Error("a pipe was wrapped")
	}
}

// TestConnAllocates nothing.
func TestConnAllocates(t *testing.T) {
	for name, way := range ways {
		t.Run(name, func(t *testing.T) { connAllocates(t, way) })
	}
}

func connAllocates(t *testing.T, way func(net.Conn) net.Conn) {
	a, b := pairOf(t, way)
	buf, got := make([]byte, 100), make([]byte, 100)
	allocs := testing.AllocsPerRun(200, func() {
		if _, err := a.Write(buf); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(b, got); err != nil {
			t.Fatal(err)
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}

// TestTryRead: it takes what is there, says when there is nothing, and leaves ordinary reads as they are.
func TestTryRead(t *testing.T) {
	a, b := pair(t)
	if err := b.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 16)
	if n, err := TryRead(b, buf); n != 0 || err != nil {
		t.Fatalf("from an empty socket: %d, %v", n, err)
	}
	for _, text := range []string{"first", "second"} {
		if _, err := io.WriteString(a, text+"!"); err != nil {
			t.Fatal(err)
		}
		n, err := b.Read(buf[:1]) // the rest has arrived with it
		if n != 1 || err != nil {
			t.Fatalf("read %d, %v", n, err)
		}
		if n, err = TryRead(b, buf[1:]); string(buf[:1+n]) != text+"!" || err != nil {
			t.Fatalf("got %q, %v", buf[:1+n], err)
		}
	}
	a.Close()
	if n, err := b.Read(buf); n != 0 || err != io.EOF {
		t.Fatalf("read %d, %v", n, err)
	}
	if n, err := TryRead(b, buf); n != 0 || err != io.EOF {
		t.Fatalf("behind the end: %d, %v", n, err)
	}
	plain, _ := net.Pipe()
	defer plain.Close()
	if n, err := TryRead(plain, buf); n != 0 || err != nil {
		t.Fatalf("from what has no descriptor: %d, %v", n, err)
	}
}

// TestAwait: it returns when there is something to read, or the deadline has come, and leaves what has arrived.
func TestAwait(t *testing.T) {
	a, b := pair(t)
	if err := b.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if err := Await(b); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("with nothing to read: %v", err)
	}
	if err := b.SetReadDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	go a.Write([]byte("x")) // Ends at once.
	if err := Await(b); err != nil {
		t.Error(err)
	}
	if n, err := b.Read(make([]byte, 9)); n != 1 || err != nil {
		t.Errorf("read %d, %v", n, err)
	}
	a.Close()
	if err := Await(b); err != nil {
		t.Errorf("at the end: %v", err)
	}
}

// TestTryWrite: it writes what the socket takes, whatever the deadline is. Arrived says whether that has come.
func TestTryWrite(t *testing.T) {
	a, b := pair(t)
	if Arrived(b) {
		t.Error("something has arrived before anything was written")
	}
	if err := a.SetWriteDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if n, err := TryWrite(a, []byte("x")); n != 1 || err != nil {
		t.Fatalf("wrote %d, %v", n, err)
	}
	for end := time.Now().Add(10 * time.Second); !Arrived(b); {
		if time.Now().After(end) {
			t.Fatal("nothing arrives")
		}
	}
	n, err := 1, error(nil)
	for err == nil && n > 0 {
		n, err = TryWrite(a, make([]byte, 64<<10)) // nobody reads
	}
	if n != 0 || err != nil {
		t.Errorf("to a full socket: %d, %v", n, err)
	}
}

// TestEnded: that the other end has closed shows, also while something of it waits to be read.
func TestEnded(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("what waits to be read hides the end there")
	}
	for name, way := range ways {
		c, other := pairOf(t, way)
		if _, err := other.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		for !Arrived(c) {
			time.Sleep(time.Millisecond)
		}
		if Ended(c) {
			t.Errorf("%s: it has ended before", name)
		}
		other.Close()
		poll.NoError(t, 10*time.Second, "the end of the connection is detected", func() error {
			if Ended(c) {
				return nil
			}
			return fmt.Errorf("%s: it doesn't show", name)
		})
		c.Close()
		if !Ended(c) {
			t.Errorf("%s: a connection that was closed here goes on", name)
		}
	}
}

// TestPark: whatever would end a read resumes a parked connection, once, and it can be read as before.
func TestPark(t *testing.T) {
	for name, wake := range map[string]func(c, other net.Conn) error{
		"input":      func(_, other net.Conn) error { _, err := other.Write([]byte("x")); return err },
		"its end":    func(_, other net.Conn) error { return other.Close() },
		"Close":      func(c, _ net.Conn) error { return c.Close() },
		"a deadline": func(c, _ net.Conn) error { return c.SetReadDeadline(time.Unix(1, 0)) },
	} {
		for _, before := range []bool{false, true} {
			c, other := pairOf(t, Together)
			resumed := make(chan struct{})
			if !Park(c, func() { close(resumed) }) {
				t.Skip("connections aren't parked here")
			}
			if err := c.SetReadDeadline(time.Time{}); err != nil {
				t.Fatal(err)
			}
			<-resumed
			resumed = make(chan struct{})
			parked := before || Park(c, func() { close(resumed) })
			if err := wake(c, other); err != nil {
				t.Fatal(err)
			}
			if before {
				parked = Park(c, func() { close(resumed) })
			}
			if parked {
				select {
				case <-resumed:
				case <-time.After(time.Minute):
					t.Fatalf("%s (before it is parked: %v) doesn't resume it", name, before)
				}
			}
			if n, err := c.Read(make([]byte, 9)); (n == 1 && err == nil) != (name == "input") {
				t.Errorf("%s: a read has %d bytes, %v", name, n, err)
			}
		}
	}
}
