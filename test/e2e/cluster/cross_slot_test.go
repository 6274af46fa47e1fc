package cluster

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestCrossSlotMoves writes two keys of different slots in one command while one or both slots
// migrate. A write is never partial, and the command works again once the slots are in the same
// shard.
func TestCrossSlotMoves(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startPatientCluster(t, "--quorate-cross-slot", "same-group")
		all := e2e.Shards(t, c)
		x, y := all[0].Key("x", 0), all[0].Key("y", 0)
		places := []string{c.Addr(all[0].Node), c.Addr(all[1].Node)}
		ids := []string{e2e.Text(t, places[0], "CLUSTER", "MYID"), e2e.Text(t, places[1], "CLUSTER", "MYID")}

		var stop atomic.Bool
		var written, crossed atomic.Int64
		var wait sync.WaitGroup
		for w := range 2 {
			wait.Go(func() {
				for i := 1; !stop.Load(); i++ {
					value := strconv.Itoa(w) + ":" + strconv.Itoa(i)
					for _, at := range places {
						r, err := wire.Once(t.Context(), at, e2e.ReplyTimeout, "MSET", x, value, y, value)
						switch {
						case err != nil && !r.IsError():
							t.Error(err)
							return
						case string(r.Str) == "OK":
							written.Add(1)
						case strings.HasPrefix(string(r.Str), "CROSSSLOT"):
							crossed.Add(1)
						case !strings.HasPrefix(string(r.Str), "MOVED") && !strings.HasPrefix(string(r.Str), "TRYAGAIN"):
							t.Errorf("MSET: %s", r.Str)
							return
						}
						if r, err = wire.Once(t.Context(), at, e2e.ReplyTimeout, "MGET", x, y); err == nil && !r.IsError() && string(r.Elems[0].Str) != string(r.Elems[1].Str) {
							t.Errorf("half a command is there: %s and %s", r.Elems[0].Str, r.Elems[1].Str)
							return
						}
					}
				}
			})
		}
		works := func() error {
			before := written.Load()
			e2e.Eventually(t, "two keys are written together", func() error {
				if written.Load() < before+5 {
					return errors.New("none were")
				}
				return nil
			})
			return nil
		}
		for round := range 6 {
			e2e.Must(t, works())
			to := (round + 1) % 2
			for _, key := range []string{y, x} {
				slot := strconv.Itoa(int(hashslot.Of([]byte(key))))
				e2e.Eventually(t, "the slot moves", func() error {
					if r, err := wire.Once(t.Context(), places[to], e2e.ReplyTimeout, "CLUSTER", "SETSLOT", slot, "NODE", ids[to]); err != nil || r.IsError() {
						return errors.Join(err, errors.New(string(r.Str)))
					}
					return nil
				})
				if key == y {
					before := crossed.Load()
					e2e.Eventually(t, "keys of two groups are refused", func() error {
						if crossed.Load() == before {
							return errors.New("they aren't")
						}
						return nil
					})
				}
			}
		}
		e2e.Must(t, works())
		stop.Store(true)
		wait.Wait()
		t.Logf("%d commands written, %d refused", written.Load(), crossed.Load())
	})
}

// TestScriptWithSlotsOfOneShard checks that a script can use two slots in one command in every
// context, also if the slots are in the same shard.
func TestScriptWithSlotsOfOneShard(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t, "--quorate-cross-slot", "yes")
		shard := e2e.Shards(t, c)[0]
		x, y := shard.Key("x", 0), shard.Key("y", 0)
		const reads, writes = "return redis.call('EXISTS', ARGV[1], ARGV[2])", "return redis.call('DEL', ARGV[1], ARGV[2])"
		for node := range c.Len() {
			conn := e2e.DialNode(t, c, node)
			for _, command := range [][]string{{"EVAL_RO", reads, "2", x, y}, {"EVAL", writes, "2", x, y}, {"EVAL", writes, "1", x}} {
				if command[2] == "1" && node != shard.Node {
					continue // It is redirected.
				}
				e2e.Do(t, conn, "MULTI")
				e2e.Do(t, conn, append(command, x, y)...)
				if r, err := conn.Do("EXEC"); err != nil || string(r.Raw) != "*1\r\n:0\r\n" {
					t.Errorf("node %d, %v: %q, %v", node, command, r.Raw, err)
				}
			}
		}
		if r := e2e.Reply(t, c.Addr(shard.Node), "ONCE", "id", "EVAL", writes, "2", x, y, x, y); string(r.Raw) != ":0\r\n" {
			t.Errorf("ONCE: %q", r.Raw)
		}
	})
}
