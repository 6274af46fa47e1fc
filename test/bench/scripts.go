package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"text/tabwriter"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// -scripts measures a script that raises two counters, drawn from many, at two servers of three plain nodes: one with one shard, one with four. Either the
// client names the keys, or the script makes up their names from numbers. Clients are spread over the nodes.

// The two forms of the script.
const (
	declaredScript   = `redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])`
	undeclaredScript = `redis.call('INCR', KEYS[1]) return redis.call('INCR', 'counter:' .. ARGV[1])`
)

// scriptCounters is how many counters there are.
const scriptCounters = 100_000

// scriptLoad is a column of the table.
type scriptLoad struct {
	shards   int
	declared bool
}

var (
	scriptLoads   = []scriptLoad{{1, true}, {1, false}, {4, true}, {4, false}}
	scriptClients = []int{1, 50, 200}
)

func runScripts(ctx context.Context, o options, out, progress io.Writer) (err error) {
	servers := map[int]*harness.Cluster{}
	for _, shards := range []int{1, 4} {
		c, failed := harness.Start(ctx, harness.Options{Dir: o.dir, Kind: harness.Quorate{Plain: true}, Args: []string{"--appendfsync", "always", "--save", ""}})
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, c.Stop()) }()
		servers[shards] = c
	}
	if err := servers[4].Divide(ctx, 4); err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "scripts/s, clients\tone shard: declared\tundeclared\tfour: declared\tundeclared\t\n")
	for _, clients := range scriptClients {
		row := make([]result, len(scriptLoads))
		for round := range o.settle + o.rounds {
			for k := range scriptLoads {
				at := (k + round) % len(scriptLoads)
				l := scriptLoads[at]
				s, err := l.run(ctx, servers[l.shards], clients, o)
				if err != nil {
					return fmt.Errorf("%d clients, %+v: %w", clients, l, err)
				}
				if round >= o.settle {
					fmt.Fprintf(progress, "round %d  %3d clients, %+v %7.0f scripts/s\n", round-o.settle+1, clients, l, s.OpsPerSecond)
					row[at].Rounds = append(row[at].Rounds, s)
				}
			}
		}
		fmt.Fprintf(w, "%d\t", clients)
		for i := range row {
			row[i].summarise()
			fmt.Fprintf(w, "%.0f (%.2f)\t", row[i].Median.OpsPerSecond, row[i].Median.OpsPerSecond/row[0].Median.OpsPerSecond)
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}

// run has the clients work, and returns what they have measured.
func (l scriptLoad) run(ctx context.Context, c *harness.Cluster, clients int, o options) (s sample, err error) {
	text, keys, prefix := undeclaredScript, "1", ""
	if l.declared {
		text, keys, prefix = declaredScript, "2", "counter:"
	}
	sha, err := wire.Once(ctx, c.Addr(0), transferTimeout, "SCRIPT", "LOAD", text)
	if err != nil {
		return s, err
	}
	var workers []*transferWorker
	defer func() {
		for _, w := range workers {
			err = errors.Join(err, w.conn.Close())
		}
	}()
	for i := range clients {
		conn, err := wire.Dial(ctx, c.Addr(i%c.Len()), transferTimeout)
		if err != nil {
			return s, err
		}
		workers = append(workers, &transferWorker{conn: conn, last: 1, next: func(r *rand.Rand) {
			conn.Send("EVALSHA", string(sha.Str), keys, fmt.Sprint("counter:", r.IntN(scriptCounters)), fmt.Sprint(prefix, r.IntN(scriptCounters)))
		}})
	}
	of, err := measureWorkers(ctx, o.window, [][]*transferWorker{workers})
	return of[0], err
}
