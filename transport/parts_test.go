package transport

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/command"
)

// These tests use the parts of a session without a session or a server. See also output_test.go.

func TestInputReadsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, client := pipeConnection(t)
		in := input{total: new(atomic.Int64), inputSource: inputSource{client: c, limit: func() int64 { return 1000 },
			totalLimit: new(atomic.Int64), queueGrown: func() {}, lastWrite: new(atomic.Int64)}}
		in.queue.total, in.ahead.ended = new(atomic.Int64), make(chan struct{})
		sendDuringWrite := func(text string) error {
			in.allowReadAhead(muchInput)
			defer in.stopReadAhead()
			_, err := io.WriteString(client, text)
			return err
		}
		if err := sendDuringWrite("GET k\r\n"); err != nil {
			t.Fatal(err)
		}
		_, err := in.receive(true)
		if args, _, _ := in.next(frameLimits{maxBulk: 100}); err != nil || len(args) != 2 || in.received != 7 {
			t.Errorf("got %q from %d bytes: %v", args, in.received, err)
		}
		if err := sendDuringWrite(strings.Repeat("x", 1100)); err == nil || c.counts.limited[overInput].Load() != 1 {
			t.Errorf("input beyond the limit: %v", err)
		}
	})
}

func TestTransactionQueue(t *testing.T) {
	var (
		tx     transactions
		limits Limits
	)
	memory := &clientMemory{limits: &limits}
	limits.QueryBuffer.Store(1000)
	tx.init(memory, 16)
	add := func(slot int, text string) bool {
		line, at := []byte(text), &slotLocation{slot: slot}
		defer clear(line) // The input buffer is reused.
		args := bytes.Fields(line)
		tx.useSlots(at, func() bool { return false })
		return tx.add(&Node{Spec: &command.Spec{Name: string(args[0])}}, args, at) == nil
	}
	tx.start(1)
	if !add(7, "GET a") || !add(-1, "SELECT 3") || !add(-1, "SELECT 16") || tx.db != 3 || tx.crossed {
		t.Errorf("with one slot: %+v", tx.transaction)
	}
	if !add(2, "GET b") || !tx.crossed || !slices.Equal(tx.slots, []uint16{2, 7}) {
		t.Errorf("with two slots: %+v", tx.transaction)
	}
	if add(2, "GET "+strings.Repeat("k", 900)) {
		t.Error("a command beyond the limit was queued")
	}
	if got := tx.detach(); len(got.queue) != 4 || string(got.queue[0].args[1]) != "a" || tx.open || memory.state.Load() != 0 {
		t.Errorf("took %+v, and %d bytes are still counted", got, memory.state.Load())
	}
}

func TestSubscriptions(t *testing.T) {
	o, _ := newOutput(t, outputLimit{})
	h := &hub{}
	s := subscriptions{hub: h, out: &o.queue, memory: stateAccount{all: &clientMemory{limits: NewLimits()}}}
	s.add(channels, "news")
	s.add(channels, "news")
	s.add(patterns, "n*")
	s.add(shardChannels, "news")
	s.remove(channels, "other")
	if n := h.publish(channels, []byte("news"), nil); n != 2 || len(o.queue.held.chunks) != 2 || s.shown(channels) != 2 {
		t.Errorf("%d deliveries to %d subscriptions: %q", n, s.shown(channels), o.queue.held.chunks)
	}
	if h.dropLost(func(int) bool { return false }); len(s.list(shardChannels)) > 0 || len(o.queue.held.chunks) != 3 {
		t.Errorf("after the slot has moved: %q", o.queue.held.chunks)
	}
	if s.clear(); s.any() || h.any() {
		t.Error("a subscription is left")
	}
}
