package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// -moves measures what clients notice while slots move: a client library writes keys of a third of all slots, which go from one
// node to another and back. Writes are due at fixed times, and a latency counts from then.

const (
	movesWriters = 64                    // more than are ever busy unless writes wait long
	movesEvery   = 64 * time.Millisecond // for each writer
	movesLimit   = 5 * time.Minute       // for one move
)

// movesWindow is the writes of some time.
type movesWindow struct {
	mu      sync.Mutex
	hist    histogram
	longest time.Duration
	failed  int
}

func (w *movesWindow) record(took time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failed++
		return
	}
	w.hist.record(took)
	w.longest = max(w.longest, took)
}

func runMoves(ctx context.Context, o options, out, progress io.Writer) (err error) {
	// No snapshots: those of three nodes on one machine would come at the same time, and -stall measures what one does.
	c, err := harness.Start(ctx, harness.Options{Dir: o.dir, Nodes: 3, Args: []string{"--save", "", "--quorate-metrics-port", "0",
		"--quorate-snapshot-log-bytes", "1000gb"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	if err := c.WaitSettled(ctx); err != nil {
		return err
	}
	first, last, from, err := firstRun(ctx, c)
	if err != nil {
		return err
	}
	keys := make([]string, 0, o.moveKeys)
	for n := 0; len(keys) < o.moveKeys; n++ {
		if key := fmt.Sprint("moving:", n); int(hashslot.Of([]byte(key))) >= first && int(hashslot.Of([]byte(key))) <= last {
			keys = append(keys, key)
		}
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs()})
	defer client.Close()
	value := strings.Repeat("v", o.moveSize)
	fmt.Fprintf(progress, "filling %d keys of %d bytes\n", o.moveKeys, o.moveSize)
	for at := 0; at < len(keys); at += 1000 {
		if _, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			for _, key := range keys[at:min(at+1000, len(keys))] {
				p.Set(ctx, key, value, 0)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	var now atomic.Pointer[movesWindow]
	calm, moving := &movesWindow{}, &movesWindow{}
	now.Store(calm)
	writing, stop := context.WithCancel(ctx)
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for i := range movesWriters {
		// Ends with writing; waited for above.
		writers.Go(func() {
			due := time.Now().Add(time.Duration(i) * movesEvery / movesWriters)
			for ; writing.Err() == nil; due = due.Add(movesEvery) {
				retry.Sleep(writing, time.Until(due))
				w := now.Load()
				if err := client.Set(ctx, keys[rand.IntN(len(keys))], value, 0).Err(); writing.Err() == nil {
					w.record(time.Since(due), err)
				}
			}
		})
	}
	retry.Sleep(ctx, o.window)
	now.Store(moving)
	var moves []float64 // milliseconds
	for round := range o.rounds {
		to := (from + 1 + round%2) % c.Len()
		began := time.Now()
		if err := moveTo(ctx, c.Addr(to), first, last); err != nil {
			return err
		}
		moves = append(moves, millis(time.Since(began)))
		fmt.Fprintf(progress, "move %d took %.0f ms\n", round+1, moves[round])
	}
	stop()
	writers.Wait()
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(out, "\n%d slots with %d keys, %d MB, moved %d times; %.0f ms a move\n", last-first+1, len(keys), len(keys)*o.moveSize>>20, len(moves), median(moves))
	fmt.Fprintln(w, "writes\tnumber\tmedian ms\tp99 ms\tp99.9 ms\tlongest ms\tfailed\t")
	for _, x := range []struct {
		name string
		w    *movesWindow
	}{{"before", calm}, {"while the slots move", moving}} {
		h := &x.w.hist
		fmt.Fprintf(w, "%s\t%d\t%.1f\t%.1f\t%.1f\t%.1f\t%d\t\n", x.name, h.total, millis(h.quantile(.5)), millis(h.quantile(.99)), millis(h.quantile(.999)), millis(x.w.longest), x.w.failed)
	}
	return w.Flush()
}

// firstRun returns the slots that begin with 0 and whose they are.
func firstRun(ctx context.Context, c *harness.Cluster) (first, last, node int, err error) {
	r, err := wire.Once(ctx, c.Addr(0), time.Second, "CLUSTER", "SLOTS")
	if err != nil {
		return 0, 0, 0, err
	}
	for _, run := range r.Elems {
		if len(run.Elems) < 3 || len(run.Elems[2].Elems) < 2 {
			break
		}
		begin, _ := run.Elems[0].Int()
		end, _ := run.Elems[1].Int()
		if begin == 0 {
			return 0, int(end), c.Index(fmt.Sprintf("%s:%s", run.Elems[2].Elems[0].Str, run.Elems[2].Elems[1].Str)), nil
		}
	}
	return 0, 0, 0, fmt.Errorf("CLUSTER SLOTS: %q", r.Raw)
}

// moveTo has a node take slots, and returns when it has them.
func moveTo(ctx context.Context, addr string, first, last int) error {
	r, err := wire.Once(ctx, addr, 10*time.Second, "CLUSTER", "MIGRATION", "IMPORT", fmt.Sprint(first), fmt.Sprint(last))
	if err != nil {
		return err
	}
	id := string(r.Str)
	return poll.Every(ctx, 20*time.Millisecond, movesLimit, func() error {
		r, err := wire.Once(ctx, addr, 10*time.Second, "CLUSTER", "MIGRATION", "STATUS", "ID", id)
		switch {
		case err != nil:
			return poll.Stop(err)
		case strings.Contains(string(r.Raw), "completed"):
			return nil
		case strings.Contains(string(r.Raw), "failed"):
			return poll.Stop(fmt.Errorf("the move failed: %q", r.Raw))
		}
		return errors.New("the slots are still moving")
	})
}
