package migration

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestUpgradeFromPrevious upgrades three nodes with four shards from the previous release, one at a
// time. Meanwhile, every node receives single writes and writes that span all shards.
func TestUpgradeFromPrevious(t *testing.T) {
	t.Parallel()
	current, err := harness.Binary()
	e2e.Must(t, err)
	c := harness.New(t, harness.Options{
		Kind: harness.Quorate{Plain: true}, Binary: harness.Previous(t), Loopback: true,
		Args: append([]string{"--enable-debug-command", "yes", "--quorate-initial-groups", "4"},
			harness.Prompt...),
	})
	keys := keyPerShard(t, c.Addr(0), 4)
	load := e2e.StartLoad(t, c.Addrs(), 3, "upgrade", nil)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	writers := make([]appender, c.Len())
	for i := range writers {
		rnd := e2e.NewRand(t)
		running.Go(func() { writers[i].run(ctx, t, rnd, c.Addr(i), keys) })
	}
	progress := func() {
		t.Helper()
		load.Wait(100)
		for i := range writers {
			want := writers[i].acked.Load() + 10
			e2e.Eventually(t, "each node is up to date and writes across shards", func() error {
				complete, err := e2e.InfoOf(c.Addr(i), "quorate", "cluster_complete")
				if n := writers[i].acked.Load(); n < want || complete != "yes" {
					return fmt.Errorf("node %d: %d of %d writes, complete: %q, %v", i, n, want, complete, err)
				}
				return nil
			})
			e2e.Eventually(t, "each node retries scripts", func() error { return checkRetries(c.Addr(i), keys) })
		}
	}
	progress()
	for n, i := range e2e.NewRand(t).Perm(c.Len()) {
		if n == 1 { // The new build must also recover the transactions that a crash interrupted.
			e2e.Must(t, c.Kill(i))
		} else {
			e2e.Must(t, c.Terminate(i))
		}
		load.Wait(20)
		c.Node(i).SetBinary(current)
		e2e.Must(t, c.Restart(i))
		e2e.Must(t, c.WaitReady(ctx))
		progress()
	}
	for _, addr := range c.Addrs() {
		e2e.Eventually(t, "the feature level rises", func() error {
			return e2e.CheckFeatureLevel(addr, int(rules.Newest))
		})
	}
	progress()
	stop()
	running.Wait()
	load.Finish()

	list := e2e.Reply(t, c.Addr(0), "LRANGE", keys[0], "0", "-1").Strings()
	checkAppends(t, list, writers)
	for _, addr := range c.Addrs() {
		for _, key := range keys {
			if got := e2e.Reply(t, addr, "LRANGE", key, "0", "-1").Strings(); !slices.Equal(got, list) {
				t.Errorf("%s at %s is %q, but %s is %q", key, addr, got, keys[0], list)
			}
		}
	}
	e2e.Eventually(t, "all replicas are equal", func() error {
		var digests []string
		for _, addr := range c.Addrs() {
			digests = append(digests, e2e.Text(t, addr, "DEBUG", "DIGEST"))
		}
		if digests = slices.Compact(digests); len(digests) > 1 {
			return fmt.Errorf("the digests are %q", digests)
		}
		return nil
	})
}

// checkRetries runs a script at each shard that has to request an answer, and a key of the next shard.
// The text is new each time, so that no node can predict the key.
func checkRetries(addr string, keys []string) error {
	for i, key := range keys {
		script := fmt.Sprint("redis.call('PUBSUB', 'NUMPAT') return redis.call('SET', ARGV[1], 1) -- ", rand.Uint64())
		r, err := e2e.Ask(addr, "EVAL", script, "1", "{"+key+"}declared", "{"+keys[(i+1)%len(keys)]+"}undeclared")
		if err != nil || string(r.Str) != "OK" {
			return fmt.Errorf("%s replied %q, %v", addr, r.Str, err)
		}
	}
	return nil
}

// keyPerShard waits until the server has that many shards, and returns one key of each.
func keyPerShard(t *testing.T, addr string, shards int) (keys []string) {
	t.Helper()
	e2e.Eventually(t, "all shards have slots", func() error {
		owners, err := harness.Shards(t.Context(), addr)
		keys = nil
		seen := map[int]bool{}
		for n := range 1000 {
			key := fmt.Sprint("list:", n)
			if shard := owners[hashslot.Of([]byte(key))]; !seen[shard] {
				seen[shard], keys = true, append(keys, key)
			}
		}
		if err == nil && len(keys) != shards {
			return fmt.Errorf("there are %d shards, want %d", len(keys), shards)
		}
		return err
	})
	return keys
}

// An appender adds unique values to several lists atomically, and records each outcome.
type appender struct {
	outcomes map[string]e2e.Outcome // Valid after run has returned.
	acked    atomic.Int64
}

// run writes through one node until ctx is done.
func (a *appender) run(ctx context.Context, t *testing.T, rnd *rand.Rand, addr string, keys []string) {
	const script = "for _, key in ipairs(KEYS) do redis.call('RPUSH', key, ARGV[1]) end return 1"
	command := append([]string{"EVAL", script, fmt.Sprint(len(keys))}, keys...)
	client := e2e.NewClient([]string{addr}, e2e.ReplyTimeout, rnd)
	defer client.Close()
	a.outcomes = map[string]e2e.Outcome{}
	for retry.Sleep(ctx, 5*time.Millisecond) {
		value := fmt.Sprint(addr, "/", len(a.outcomes))
		_, outcome, err := client.Try(append(command, value)...)
		if err != nil {
			t.Errorf("append %s: %v", value, err)
		}
		if a.outcomes[value] = outcome; outcome == e2e.Acked {
			a.acked.Add(1)
		}
	}
}

// checkAppends requires each acknowledged value once, no refused value, and no value twice.
func checkAppends(t *testing.T, list []string, writers []appender) {
	t.Helper()
	t.Logf("%d writes across shards took effect", len(list))
	count := map[string]int{}
	for _, value := range list {
		count[value]++
	}
	for i := range writers {
		for value, outcome := range writers[i].outcomes {
			switch n := count[value]; {
			case n > 1:
				t.Errorf("%s was appended %d times", value, n)
			case n == 0 && outcome == e2e.Acked:
				t.Errorf("%s was acknowledged, but is lost", value)
			case n == 1 && outcome == e2e.Refused:
				t.Errorf("%s was refused, but was appended", value)
			}
		}
	}
}
