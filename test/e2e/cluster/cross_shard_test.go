package cluster

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestCrossGroups checks that with quorate-cross-slot yes, any node executes commands on keys of
// several shards atomically.
func TestCrossGroups(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startPatientCluster(t, "--quorate-cross-slot", "yes")
		all := e2e.Shards(t, c)
		x, y, z := all[0].Key("x", 0), all[1].Key("y", 0), all[2].Key("z", 0)
		do := func(at int, args ...string) string {
			t.Helper()
			r, err := wire.Once(t.Context(), c.Addr(at), e2e.ReplyTimeout, args...)
			e2e.Must(t, err)
			words := []string{string(r.Str)}
			for _, e := range r.Elems {
				words = append(words, string(e.Str))
			}
			return strings.TrimSpace(strings.Join(words, " "))
		}
		for at := range 3 {
			value := fmt.Sprint(at)
			for _, step := range [][]string{
				{"OK", "MSET", x, value, y, value, z, value},
				{value + " " + value + " " + value, "MGET", x, y, z},
				{"OK", "RENAME", x, y},
				{"1", "EXISTS", x, y},
				{"2", "DEL", x, y, z},
				{"2", "EVAL", "redis.call('set', KEYS[1], 1); return redis.call('rpush', KEYS[2], 'a', 'b')", "2", x, y},
				{"a", "LMOVE", y, z, "LEFT", "RIGHT"},
				{z + " a", "BLPOP", z, y, "1"},
				{y + " b", "BLPOP", z, y, "1"},
			} {
				if got := do(at, step[1:]...); got != step[0] {
					t.Fatalf("%q at node %d: %s", step[1:], at, got)
				}
			}
		}

		// Every reader sees a constant sum during transfers.
		if got := do(0, "MSET", x, "100", y, "100", z, "100"); got != "OK" {
			t.Fatal(got)
		}
		var stop atomic.Bool
		var wait sync.WaitGroup
		keys := []string{x, y, z}
		for w := range 3 {
			wait.Go(func() {
				conn, err := wire.Dial(t.Context(), c.Addr(w), e2e.ReplyTimeout)
				if err != nil {
					t.Error(err)
					return
				}
				defer conn.Close()
				for i := 0; !stop.Load(); i++ {
					from, to := keys[(w+i)%3], keys[(w+i+1+i%2)%3]
					for _, cmd := range [][]string{{"WATCH", from}, {"MULTI"}, {"DECR", from}, {"INCR", to}, {"EXEC"}} {
						if r, err := conn.Do(cmd...); err != nil || r.IsError() {
							t.Errorf("%v: %v %s", cmd, err, r.Str)
							return
						}
					}
				}
			})
		}
		for range 200 {
			r, err := wire.Once(t.Context(), c.Addr(0), e2e.ReplyTimeout, "MGET", x, y, z)
			e2e.Must(t, err)
			sum := 0
			for _, e := range r.Elems {
				n := 0
				fmt.Sscan(string(e.Str), &n)
				sum += n
			}
			if sum != 300 {
				t.Errorf("the sum is %d", sum)
				break
			}
		}
		stop.Store(true)
		wait.Wait()
	})
}
