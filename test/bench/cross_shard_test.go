package main

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/cost"
	"github.com/quorate/quorate/test/harness"
)

// startShards starts three nodes in plain mode. An empty binary selects this build.
func startShards(b *testing.B, binary string, shards int, delay time.Duration) *harness.Cluster {
	c := harness.New(b, harness.Options{Kind: harness.Quorate{Plain: true}, Binary: binary, Loopback: true,
		Delay: delay, Args: append([]string{"--appendfsync", "always", "--save", ""}, harness.Patient...)})
	if shards > 1 {
		if err := c.Divide(b.Context(), shards); err != nil {
			b.Fatal(err)
		}
	}
	return c
}

// timeCase calls a case with each client in turn. For each name, it reports the mean of its clients'
// median latencies.
func timeCase(b *testing.B, x cost.Case, clients map[*cost.Client]string) {
	for c := range clients {
		c.Reset(b)
		c.Call(b, x, func() {}, func() {})
	}
	times := map[*cost.Client][]time.Duration{}
	for b.Loop() {
		for c := range clients {
			var start time.Time
			c.Call(b, x, func() { start = time.Now() }, func() { times[c] = append(times[c], time.Since(start)) })
		}
	}
	sums, counts := map[string]float64{}, map[string]float64{}
	for c, all := range times {
		slices.Sort(all)
		sums[clients[c]] += millis(all[len(all)/2])
		counts[clients[c]]++
	}
	b.ReportMetric(0, "ns/op") // This hides the total.
	for name, sum := range sums {
		b.ReportMetric(sum/counts[name], "ms/"+name)
	}
}

// BenchmarkValueSizes times the cases of test/e2e/cost at two sizes, with one shard and with four:
//
//	go test ./test/bench -run '^$' -bench 'ValueSizes/list/./BRPOP' -benchtime 100x
func BenchmarkValueSizes(b *testing.B) {
	one, four := startShards(b, "", 1, 0), startShards(b, "", 4, 0)
	for _, d := range cost.Datasets {
		for _, n := range []int{1000, 1_000_000} {
			b.Run(fmt.Sprint(d.Name, "/", n), func(b *testing.B) {
				clients := map[*cost.Client]string{
					cost.NewClient(b, one, b.Name(), false): "1-shard",
					cost.NewClient(b, four, b.Name(), true): "4-shards",
				}
				for c := range clients {
					c.Load(b, d, n)
				}
				for _, x := range d.Cases {
					if x.Name != "MIGRATE" { // It needs a target server.
						b.Run(x.Name, func(b *testing.B) { timeCase(b, x, clients) })
					}
				}
			})
		}
	}
}

// BenchmarkSmallTransactions times cross-shard operations on small values, with and without a delay
// between the nodes. If QUORATE_OTHER_BIN names another build, the two builds take turns:
//
//	go test ./test/bench -run '^$' -bench SmallTransactions -benchtime 20x
func BenchmarkSmallTransactions(b *testing.B) {
	binary, err := harness.Binary() // Naming both binaries gives them the same arguments.
	if err != nil {
		b.Fatal(err)
	}
	for _, delay := range []time.Duration{0, time.Millisecond} {
		b.Run(delay.String(), func(b *testing.B) {
			clients := map[*cost.Client]string{}
			for name, path := range map[string]string{"this": binary, "other": os.Getenv("QUORATE_OTHER_BIN")} {
				if path == "" {
					continue
				}
				// Using every node and pair of shards makes it irrelevant where the primaries are.
				c := startShards(b, path, 4, delay)
				for node := range c.Len() {
					for _, pair := range [][]int{{0, 1}, {0, 2}, {0, 3}, {1, 2}, {1, 3}, {2, 3}} {
						clients[cost.NewClientAt(b, c, fmt.Sprint(node, pair[0], pair[1]), node, pair...)] = name
					}
				}
			}
			// Before waits for the previous write-back, so that every call finds its keys unlocked.
			for _, x := range []cost.Case{
				{Name: "MULTI", Before: "GET $c", Run: "MULTI; DECR $c; INCR $d; EXEC"},
				{Name: "MSET", Before: "GET $c", Run: "MSET $c 1 $d 1"},
				{Name: "BRPOP", Before: "RPUSH $c x", Run: "BRPOP $c $d 0"},
				{Name: "LMOVE", Before: "RPUSH $c x", Run: "LMOVE $c $d LEFT LEFT", After: "DEL $d"},
			} {
				b.Run(x.Name, func(b *testing.B) { timeCase(b, x, clients) })
			}
		})
	}
}
