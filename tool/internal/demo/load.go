package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

const (
	clientCount = 8
	// reconnectDelay is how long a client waits after an error before it tries the next node.
	reconnectDelay = 5 * time.Millisecond
)

// A write is a key and the value that a client has set it to.
type write struct{ key, value string }

// progress summarizes the writes so far.
type progress struct {
	acknowledged int
	// failed counts the writes that got an error or no reply. They may or may not have been applied.
	failed int
	// pause is the time from the kill until a write sent after it was acknowledged, or zero.
	pause time.Duration
}

// load is a set of clients that write concurrently, and the record of their writes.
type load struct {
	cancel  context.CancelFunc
	clients sync.WaitGroup

	mu       sync.Mutex
	writes   []write // those that were acknowledged
	failed   int
	killedAt time.Time
	pause    time.Duration
}

// startLoad starts the clients, spread across the given addresses.
func startLoad(ctx context.Context, addrs []string) *load {
	l := &load{}
	ctx, l.cancel = context.WithCancel(ctx)
	for id := range clientCount {
		l.clients.Go(func() { l.runClient(ctx, id, addrs) })
	}
	return l
}

// stop stops the clients and waits for them.
func (l *load) stop() {
	l.cancel()
	l.clients.Wait()
}

// runClient writes until ctx ends, and moves to the next node after each error. Every attempt uses
// a new key and a random value, so no later write can hide the loss of an earlier one.
func (l *load) runClient(ctx context.Context, id int, addrs []string) {
	sequence := 0
	for target := id; ; target++ {
		client, release := connect(ctx, addrs[target%len(addrs)])
		// A node that refuses the connection has not been sent a write, so that is not counted.
		for err := client.Ping(ctx).Err(); err == nil; {
			sequence++
			w := write{fmt.Sprintf("demo:%d:%d", id, sequence), strconv.FormatUint(rand.Uint64(), 16)}
			sent := time.Now()
			if err = client.Set(ctx, w.key, w.value, 0).Err(); err == nil || ctx.Err() == nil {
				l.record(w, sent, err)
			}
		}
		release()
		if !retry.Sleep(ctx, reconnectDelay) {
			return
		}
	}
}

// record notes the outcome of a write that was sent at the given time.
func (l *load) record(w write, sent time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failed++
		return
	}
	l.writes = append(l.writes, w)
	// A reply to an earlier write may have left the old primary just before it died.
	if l.pause == 0 && !l.killedAt.IsZero() && sent.After(l.killedAt) {
		l.pause = time.Since(l.killedAt)
	}
}

// measurePause calls kill and starts to measure how long writes are interrupted.
func (l *load) measurePause(kill func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kill()
	l.killedAt = time.Now()
}

func (l *load) progress() progress {
	l.mu.Lock()
	defer l.mu.Unlock()
	return progress{acknowledged: len(l.writes), failed: l.failed, pause: l.pause}
}

// acknowledged returns the writes that have been acknowledged so far.
func (l *load) acknowledged() []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.writes
}
