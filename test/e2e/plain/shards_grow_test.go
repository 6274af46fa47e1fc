package plain

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

var shardsCurve = flag.String("e2e.shards-curve", "bin/shards.svg", "where TestShardsGrowUnderLoad draws how its transactions went in a long run, from the top of the repository")

// TestShardsGrowUnderLoad splits a three-node server into four shards and merges them again, under
// load from redis-benchmark and cross-shard transactions. No client sees an error, and no
// transaction is lost, partial or duplicated.
func TestShardsGrowUnderLoad(t *testing.T) {
	bench := e2e.Tool(t, "redis-benchmark")
	if *e2e.LongRuns {
		t.Setenv("GOMAXPROCS", "1") // the servers share the processors with their clients
	} else {
		t.Parallel()
	}
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, Args: harness.Patient})
	const keys, start = 10_000, 1000
	filled := strconv.Itoa(e2e.Scaled(100_000, 2000))
	if out, err := e2e.RunTool("", bench, "-p", e2e.Port(c, 0), "-q", "-t", "set", "-r", filled, "-n", filled, "-d", "1000", "-P", "16"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	conn, err := wire.Dial(t.Context(), c.Addr(0), e2e.Timeout)
	e2e.Must(t, err)
	defer conn.Close()
	for i := range keys {
		conn.Send("SET", fmt.Sprint("account:", i), strconv.Itoa(start))
	}
	e2e.Must(t, conn.Flush())
	for range keys {
		r, err := conn.Receive()
		if e2e.Must(t, err); r.IsError() {
			t.Fatalf("%s", r.Str)
		}
	}

	var l e2e.Chart
	l.Begin()
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	const writers = 8
	var recorded atomic.Int64
	for i := range writers {
		clients.Go(func() { transfers(ctx, c.Addr(i%c.Len()), keys, &l, &recorded) }) // ends with ctx
	}
	benchmark := exec.CommandContext(ctx, bench, "-p", e2e.Port(c, 1), "-q", "-t", "set,get,incr,lpush,mset", "-r", filled, "-d", "100", "-c", "4", "-l")
	var ended error
	clients.Go(func() { // ends with ctx
		out, err := benchmark.CombinedOutput()
		if ctx.Err() == nil {
			ended = fmt.Errorf("%w: %s", err, out[max(0, len(out)-500):])
		}
	})
	calm := time.Duration(e2e.Scaled(5000, 300)) * time.Millisecond
	for _, s := range []struct {
		groups int
		name   string
	}{{0, "one group"}, {4, "four groups get their keys"}, {0, "four groups"}, {1, "one group gets all keys back"}, {0, "one group again"}} {
		l.BeginStep(s.name)
		if s.groups == 0 {
			// Each writer may still count one transaction of the previous step.
			before := recorded.Load() + writers
			time.Sleep(calm) // Record a baseline.
			// A step without transactions is reported below.
			poll.Holds(ctx, e2e.Timeout, func() bool { return recorded.Load() > before })
			continue
		}
		e2e.Must(t, c.Divide(t.Context(), s.groups))
	}
	l.End()
	stop()
	clients.Wait()
	t.Logf("\n%s", &l)
	if ended != nil {
		t.Errorf("redis-benchmark: %v", ended)
	}
	for _, s := range l.Steps {
		if len(s.Errors) > 0 || s.Succeeded == 0 {
			t.Errorf("%s: %d transactions, and %d errors, the first is %v", s.Name, s.Succeeded, s.Failed, errors.Join(s.Errors[:min(1, len(s.Errors))]...))
		}
	}
	args, sum := []string{"MGET"}, 0
	for i := range keys {
		args = append(args, fmt.Sprint("account:", i))
	}
	for _, e := range e2e.Reply(t, c.Addr(2), args...).Elems {
		n, err := strconv.Atoi(string(e.Str))
		e2e.Must(t, err)
		sum += n
	}
	if sum != keys*start {
		t.Errorf("the accounts have %d together, not %d", sum, keys*start)
	}
	if *e2e.LongRuns {
		root, err := harness.Root()
		e2e.Must(t, err)
		path := filepath.Join(root, *shardsCurve)
		e2e.Must(t, os.WriteFile(path, []byte(l.SVG()), 0o644))
		t.Log("drawn: ", path)
	}
}

// transfers repeatedly moves one unit between random keys, and records the results in the chart.
func transfers(ctx context.Context, addr string, keys int, l *e2e.Chart, recorded *atomic.Int64) {
	conn, err := wire.Dial(ctx, addr, e2e.Timeout)
	if err != nil {
		l.Add(time.Now(), err)
		return
	}
	defer conn.Close()
	for ctx.Err() == nil && err == nil {
		began := time.Now()
		conn.Send("MULTI")
		conn.Send("DECR", fmt.Sprint("account:", rand.IntN(keys)))
		conn.Send("INCR", fmt.Sprint("account:", rand.IntN(keys)))
		conn.Send("EXEC")
		err = conn.Flush()
		for range 4 {
			r, failed := conn.Receive()
			if failed == nil && r.IsError() {
				failed = errors.New(string(r.Str))
			}
			err = errors.Join(err, failed)
		}
		l.Add(began, err)
		recorded.Add(1)
		time.Sleep(time.Millisecond) // Leave CPU time for the servers.
	}
}
