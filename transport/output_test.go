package transport

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/test/seeds"
)

// pipeConnection returns a connection without a server, and its client's end.
func pipeConnection(t *testing.T) (*connection, net.Conn) {
	client, conn := net.Pipe()
	t.Cleanup(func() { client.Close() })
	return &connection{conn: conn, log: hclog.NewNullLogger(), counts: &counters{}, closing: new(atomic.Bool)}, client
}

// newOutput returns an output without a session, and its client's end.
func newOutput(t *testing.T, limit outputLimit) (*output, net.Conn) {
	c, client := pipeConnection(t)
	o := &output{}
	o.init(c, outputMemory{budget.New(1 << 30), budget.New(1 << 30), new(atomic.Bool)},
		func() outputLimit { return limit })
	t.Cleanup(func() {
		c.kill()
		o.close()
	})
	return o, client
}

func rawMessage(b []byte) *message { return &message{encoded: [4][]byte{2: b}} }

// TestOutputOrder compares what a client receives with a model, for random sequences of replies,
// messages, pinned values and streams.
func TestOutputOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	random := func() []byte {
		size := []int{50, 50, 50, 5000, 100_000, 400_000}[r.IntN(1+r.IntN(6))]
		return []byte(patterned(14 + r.IntN(size))[r.IntN(13):])
	}
	o, client := newOutput(t, outputLimit{})
	received := make(chan []byte)
	go func() {
		b, _ := io.ReadAll(client)
		received <- b
	}()
	var want, held []byte
	notify := func(to *[]byte) {
		for range r.IntN(1 + r.IntN(12)) {
			b := random()
			o.queue.notify(rawMessage(b))
			*to = append(*to, b...)
		}
	}
	for range 100 {
		o.queue.begin()
		for range r.IntN(8) {
			reply := random()
			notify(&held)
			if want = append(want, reply...); r.IntN(10) > 0 {
				o.Raw(reply)
			} else {
				o.beginStream()
				o.queue.stream(reply)
			}
			if r.IntN(3) == 0 {
				o.placeMessages()
				want, held = append(want, held...), nil
			}
		}
		if mark, value := len(o.Buf), random(); r.IntN(3) == 0 && o.attached.Attach(&o.Writer, value) {
			o.attached.settle(&o.Writer, mark, nil)
			want = append(want, bulkReply(string(value))...)
		}
		o.write()
		want, held = append(want, held...), nil
		o.queue.rest()
		if notify(&want); r.IntN(3) == 0 {
			o.queue.holdBack()
			notify(&held)
		}
	}
	waitFor(t, "the messages are sent", func() bool { return o.queue.unsent.Load() == int64(len(held)) })
	o.queue.client.kill()
	if got := <-received; !bytes.Equal(got, want) {
		t.Errorf("the client has received %d bytes, which differ from the model's %d", len(got), len(want))
	}
	if used := o.memory.buffers.Used() + o.memory.large.Used(); used != 0 {
		t.Errorf("%d bytes are still charged", used)
	}
}

// TestOutputSoftLimit checks that replies and messages count together, and that the time above the
// limit starts again whenever the client has caught up.
func TestOutputSoftLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, client := newOutput(t, outputLimit{soft: 1000, softTime: time.Minute})
		for _, stall := range []time.Duration{50 * time.Second, 50 * time.Second, 61 * time.Second} {
			o.Raw(make([]byte, 600))
			o.queue.notify(rawMessage(make([]byte, 600)))
			go o.write()
			time.Sleep(stall)
			o.queue.checkLimit(time.Now())
			if _, err := io.CopyN(io.Discard, client, 1200); (err != nil) != (stall > time.Minute) {
				t.Errorf("after %v: %v", stall, err)
			}
			synctest.Wait()
		}
	})
}

func TestUnreadMessagesAtMemoryLimit(t *testing.T) {
	for _, low := range []bool{false, true} {
		for _, state := range []func(*outputQueue){(*outputQueue).begin, (*outputQueue).rest} {
			o, _ := newOutput(t, outputLimit{})
			o.queue.lowMemory = func(int64) bool { return low }
			state(&o.queue)
			for range 5000 {
				o.queue.notify(rawMessage(make([]byte, 100)))
			}
			if closed := o.queue.client.killed.Load(); closed != low {
				t.Errorf("memory is low: %v, the client is closed: %v", low, closed)
			}
		}
	}
}

// TestChunkListMemory checks that a long list shares large messages and packs small ones, and that a
// list that never empties does not grow.
func TestChunkListMemory(t *testing.T) {
	var l chunkList
	large := make([]byte, 1000)
	for range 100 {
		l.add(large)
	}
	for range 10_000 {
		l.add(large)
		if taken, _ := l.take(nil, len(large), 1); &taken[0][0] != &large[0] {
			t.Fatal("a large message was copied")
		}
	}
	for range 10_000 {
		l.add(large[:20])
	}
	if l.size != 300_000 || cap(l.chunks) > 1000 {
		t.Errorf("%d bytes in a list for %d chunks", l.size, cap(l.chunks))
	}
}
