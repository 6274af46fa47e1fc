package e2e

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/seeds"
)

// Load is a set of concurrent writers that write each key once and record the replies. A refused
// write is retried with a different value, so that Check detects a write that was executed despite
// the refusal.
type Load struct {
	t       *testing.T
	name    string
	Addrs   []string
	key     func(writer, n int) string
	timeout time.Duration

	stop    chan struct{}
	stopped sync.Once
	wg      sync.WaitGroup
	Total   atomic.Int64 // acknowledged writes

	Mu      sync.Mutex
	written []write
	acks    []ack
	Unknown map[string]int // counts by reply text, or "connection lost"
	Refused map[string]int // counts by reply text, or "not connected"
	errs    []error
}

// write is the expected value of a key. Unless the write was acknowledged, the key may be missing.
type write struct {
	key, want string
	acked     bool
}

// ack holds the times at which a write was sent and acknowledged.
type ack struct{ sent, at time.Time }

// StartLoad starts the writers. key must return a different key for each pair of arguments. If it
// is nil, the keys are spread over all slots.
func StartLoad(t *testing.T, addrs []string, writers int, name string, key func(writer, n int) string) *Load {
	t.Helper()
	seed := seeds.New(t)
	t.Logf("load %s: seed %d", name, seed)
	l := &Load{t: t, name: name, Addrs: addrs, key: key, timeout: ReplyTimeout, stop: make(chan struct{}), Refused: map[string]int{}, Unknown: map[string]int{}}
	if key == nil {
		l.key = func(writer, n int) string { return fmt.Sprintf("%s:%d:%d", name, writer, n) }
	}
	for w := range writers {
		l.wg.Add(1)
		// Stops when l.stop closes. Finish waits for it.
		go func() {
			defer l.wg.Done()
			l.write(w, rand.New(rand.NewPCG(seed, uint64(w))))
		}()
	}
	t.Cleanup(func() {
		// flaky.Fatalf ends a test by skipping it. Its retry must not hide what this load has found.
		if t.Skipped() && !l.stopping() {
			l.Finish()
		}
		l.end()
	})
	return l
}

func (l *Load) end() {
	l.stopped.Do(func() { close(l.stop) })
	l.wg.Wait()
}

func (l *Load) stopping() bool {
	select {
	case <-l.stop:
		return true
	default:
		return false
	}
}

func (l *Load) write(writer int, rnd *rand.Rand) {
	c := NewClient(l.Addrs, l.timeout, rnd)
	defer c.Close()
	for n := 0; !l.stopping(); n++ {
		l.one(c, l.key(writer, n))
	}
}

// one retries the write of one key until it is no longer refused, or the load stops.
func (l *Load) one(c *Client, key string) {
	for attempt := 0; ; attempt++ {
		value := fmt.Sprintf("%s/%d", key, attempt)
		sent := time.Now()
		r, out, err := c.Try("SET", key, value)
		now := time.Now()
		l.Mu.Lock()
		if err != nil {
			l.errs = append(l.errs, err)
		}
		switch out {
		case Acked:
			if string(r.Raw) != "+OK\r\n" {
				l.errs = append(l.errs, fmt.Errorf("SET %s: %q", key, r.Raw))
			}
			l.written = append(l.written, write{key, value, true})
			l.acks = append(l.acks, ack{sent, now})
			l.Total.Add(1)
		case Unknown:
			l.written = append(l.written, write{key, value, false})
			l.Unknown[Class(string(r.Str), "connection lost")]++
		case Refused:
			l.Refused[Class(string(r.Str), "not connected")]++
			if l.stopping() {
				l.written = append(l.written, write{key, "", false})
				out = Unknown // Leave the loop.
			}
		}
		l.Mu.Unlock()
		if out != Refused {
			return
		}
		if !strings.HasPrefix(string(r.Str), "MOVED") {
			time.Sleep(5 * time.Millisecond) // The slot has no primary.
		}
	}
}

// Class returns the category under which an error reply is counted, or none if there was no reply.
func Class(text, none string) string {
	if text == "" {
		return none
	}
	if len(text) > 5 && text[:5] == "MOVED" {
		return "MOVED"
	}
	return text
}

// Wait waits for n more acknowledged writes.
func (l *Load) Wait(n int64) {
	l.t.Helper()
	from := l.Total.Load()
	Eventually(l.t, fmt.Sprintf("%d more writes of load %s are acknowledged", n, l.name), func() error {
		if got := l.Total.Load() - from; got < n {
			l.Mu.Lock()
			defer l.Mu.Unlock()
			return fmt.Errorf("%d were, refusals %v, unknown %v", got, l.Refused, l.Unknown)
		}
		return nil
	})
}

// Finish stops the writers, reports unexpected replies and calls Check.
func (l *Load) Finish() {
	l.t.Helper()
	l.end()
	l.t.Logf("load %s: %d acknowledged, unknown %v, refused %v", l.name, l.Total.Load(), l.Unknown, l.Refused)
	for _, err := range l.errs {
		l.t.Errorf("load %s: %v", l.name, err)
	}
	l.Check()
}

// Check reads every written key and compares its value with the outcome of the write.
func (l *Load) Check() {
	l.t.Helper()
	const readers = 16
	var wg sync.WaitGroup
	bad := make(chan string, readers*8)
	for r := range readers {
		wg.Add(1)
		// Ends with its share of the keys; waited for below.
		go func() {
			defer wg.Done()
			c := NewClient(l.Addrs, l.timeout, rand.New(rand.NewPCG(uint64(r), 1)))
			defer c.Close()
			found := 0
			for i := r; i < len(l.written) && found < 8; i += readers {
				w := l.written[i]
				got, err := c.Read("GET", w.key)
				switch {
				case err != nil:
					bad <- err.Error()
					found++
				case !w.acked && got.Null, !got.Null && string(got.Str) == w.want:
				default:
					bad <- fmt.Sprintf("%s is %q, want %q (acknowledged: %v)", w.key, got.Raw, w.want, w.acked)
					found++
				}
			}
		}()
	}
	wg.Wait()
	close(bad)
	for b := range bad {
		l.t.Error(b)
	}
}

// LongestGap returns the longest period without an acknowledgement between from and to.
func (l *Load) LongestGap(from, to time.Time) time.Duration {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	longest, last := time.Duration(0), from
	for _, a := range l.acks { // roughly in the order of the replies
		if a.at.After(from) && a.at.Before(to) {
			longest, last = max(longest, a.at.Sub(last)), a.at
		}
	}
	return max(longest, to.Sub(last))
}

// FirstAfter waits until a write that was sent after from is acknowledged, and returns the time
// between from and the first such acknowledgement.
func (l *Load) FirstAfter(from time.Time) time.Duration {
	l.t.Helper()
	var took time.Duration
	Eventually(l.t, "a write is acknowledged again", func() error {
		l.Mu.Lock()
		defer l.Mu.Unlock()
		for i := len(l.acks) - 1; i >= 0; i-- {
			if l.acks[i].at.Before(from) {
				break
			}
			if l.acks[i].sent.After(from) {
				took = l.acks[i].at.Sub(from)
			}
		}
		if took == 0 {
			return fmt.Errorf("refusals %v, unknown %v", l.Refused, l.Unknown)
		}
		return nil
	})
	return took
}

// Counters is the number of distinct keys that CounterKey returns.
const Counters = 200

// CounterKey returns the key of counter n, modulo Counters.
func CounterKey(n int) string { return "counter:" + strconv.Itoa(n%Counters) }
