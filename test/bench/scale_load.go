package main

// The clients of -scale send each command when it is due, whether or not earlier ones have been
// answered, and count its latency from that time. A client that waited for replies would hide stalls.

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/quorate/quorate/test/wire"
)

const scaleClients, scalePipeline = 8, 8192

// A scaleLoad either uses random keys at a fixed rate, or a random share of the keys once at full speed.
type scaleLoad struct {
	rate  int // Commands per second.
	share float64

	prefix   string  // "key" if empty.
	writes   float64 // The fraction of SET commands.
	deletes  bool    // The others are DEL instead of GET.
	size     int     // valueBytes if zero.
	expireAt int64
}

type latencies struct {
	histogram
	longest time.Duration
	failed  int
	failure string // An example.
}

func (l *latencies) merge(other *latencies) {
	l.add(&other.histogram)
	l.longest, l.failed, l.failure = max(l.longest, other.longest), l.failed+other.failed, cmp.Or(l.failure, other.failure)
}

// A latencyLog collects the replies of all clients.
type latencyLog struct {
	mu     sync.Mutex
	recent latencies
}

func (l *latencyLog) note(took time.Duration, reply []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent.record(took)
	if l.recent.longest = max(l.recent.longest, took); reply[0] == '-' {
		l.recent.failed, l.recent.failure = l.recent.failed+1, string(reply)
	}
}

// take returns the replies since the last call.
func (l *latencyLog) take() *latencies {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken := l.recent
	l.recent = latencies{}
	return &taken
}

// send runs a load until it is complete or ctx ends, and waits for the replies.
func (r *scaleRun) send(ctx context.Context, load scaleLoad) error {
	var clients sync.WaitGroup
	var errs [scaleClients]error
	for i := range scaleClients {
		clients.Go(func() { errs[i] = r.client(ctx, load, i) })
	}
	clients.Wait()
	return errors.Join(errs[:]...)
}

func (r *scaleRun) client(ctx context.Context, load scaleLoad, number int) error {
	conn, err := net.DialTimeout("tcp", r.primary, dialTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	due := make(chan time.Time, scalePipeline)
	go func() {
		defer close(due)
		load.produce(ctx, bufio.NewWriterSize(conn, 64<<10), r.keys, number, due)
	}()
	in, reply := bufio.NewReaderSize(conn, 64<<10), []byte(nil)
	for at := range due {
		if err != nil {
			continue // The producer ends at its next write.
		}
		if reply, err = wire.ReadRaw(in, reply[:0]); err != nil {
			conn.Close()
		} else {
			r.latencies.note(time.Since(at), reply)
		}
	}
	return err
}

// produce writes the commands of one client. The reader of its replies reports a broken connection.
func (l scaleLoad) produce(ctx context.Context, w *bufio.Writer, keys, client int, due chan<- time.Time) {
	defer w.Flush()
	noise, size := make([]byte, 1<<20), cmp.Or(l.size, valueBytes) // Values must not be compressible.
	for i := range noise {
		noise[i] = byte('0' + rand.IntN(64))
	}
	var key []byte
	expiry, start := fmt.Append(nil, l.expireAt), time.Now()
	for i := client; ctx.Err() == nil && (l.rate > 0 || i < keys); i += scaleClients {
		n, at := i, time.Now()
		if l.rate > 0 {
			n, at = rand.IntN(keys), start.Add(time.Duration(i)*time.Second/time.Duration(l.rate))
			if wait := time.Until(at); wait > 0 && w.Flush() == nil {
				time.Sleep(max(wait, time.Millisecond))
			}
		} else if rand.Float64() >= l.share {
			continue
		}
		key = fmt.Appendf(key[:0], "%s:%012d", cmp.Or(l.prefix, "key"), n)
		args := [][]byte{[]byte("SET"), key, noise[rand.IntN(len(noise)-size):][:size], []byte("PXAT"), expiry}
		switch {
		case l.deletes:
			args = [][]byte{[]byte("DEL"), key}
		case rand.Float64() >= l.writes:
			args = [][]byte{[]byte("GET"), key}
		case l.expireAt == 0:
			args = args[:3]
		}
		due <- at
		if _, err := w.Write(wire.AppendCommand(w.AvailableBuffer(), args...)); err != nil {
			return
		}
	}
}
