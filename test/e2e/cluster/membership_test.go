package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// ledger is a set of writers that record each acknowledged write.
type ledger struct {
	c      *redis.ClusterClient
	acked  [4][]string // the keys of each writer; a key's value is its name
	done   atomic.Int64
	failed atomic.Int64
	stop   context.CancelFunc
	wg     sync.WaitGroup
}

func newLedger(t *testing.T, addrs []string) *ledger {
	ctx, cancel := context.WithCancel(t.Context())
	l := &ledger{c: redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}), stop: cancel}
	for w := range l.acked {
		l.wg.Go(func() { // ends with ctx; check waits
			for i := 0; ctx.Err() == nil; i++ {
				key := fmt.Sprint("w", w, ":", i)
				if err := l.c.Set(ctx, key, key, 0).Err(); err == nil {
					l.acked[w] = append(l.acked[w], key)
					l.done.Add(1)
				} else if ctx.Err() == nil {
					l.failed.Add(1)
				}
				time.Sleep(time.Millisecond) // Leave CPU time for the servers.
			}
		})
	}
	t.Cleanup(func() {
		cancel()
		l.wg.Wait()
		_ = l.c.Close()
	})
	return l
}

// check stops the writers and reads back every acknowledged write.
func (l *ledger) check(t *testing.T) {
	t.Helper()
	// This takes longer on a busy machine.
	e2e.Eventually(t, "enough writes to prove something", func() error {
		if n := l.done.Load(); n < 500 {
			return fmt.Errorf("%d writes", n)
		}
		return nil
	})
	l.stop()
	l.wg.Wait()
	total := 0
	for _, keys := range l.acked {
		total += len(keys)
		for len(keys) > 0 {
			part := keys[:min(len(keys), 500)]
			keys = keys[len(part):]
			got, err := l.c.Pipelined(context.Background(), func(p redis.Pipeliner) error {
				for _, k := range part {
					p.Get(context.Background(), k)
				}
				return nil
			})
			if err != nil && !errors.Is(err, redis.Nil) {
				t.Fatal(err)
			}
			for i, g := range got {
				if v, _ := g.(*redis.StringCmd).Result(); v != part[i] {
					t.Fatalf("%s was acknowledged and is %q", part[i], v)
				}
			}
		}
	}
	t.Logf("%d writes acknowledged, %d failed", total, l.failed.Load())
}

// oneMore starts a node that is not yet in a cluster.
func oneMore(t *testing.T, c *harness.Cluster, name string, args ...string) (addr string) {
	t.Helper()
	path, err := harness.Binary()
	e2e.Must(t, err)
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	p := harness.NewProcess(name, filepath.Join(t.TempDir(), name), path, append([]string{"--port", strconv.Itoa(ports[0]),
		"--quorate-metrics-port", "0", "--cluster-enabled", "yes"}, args...)...)
	e2e.Must(t, p.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.LogTail(40))
		}
		if err := p.Stop(10 * time.Second); err != nil {
			t.Error(err)
		}
	})
	addr = harness.Addr(ports[0])
	e2e.Eventually(t, name+" serves", func() error { _, err := e2e.Ask(addr, "PING"); return err })
	return addr
}

// whole waits until the cluster is complete and has the given number of nodes.
func whole(t *testing.T, addr string, nodes int) {
	t.Helper()
	e2e.Eventually(t, fmt.Sprint("the cluster is complete with ", nodes, " nodes"), func() error {
		info, figures := e2e.AwaitText(t, addr, "CLUSTER", "INFO"), e2e.AwaitText(t, addr, "INFO", "quorate")
		if !strings.Contains(info, fmt.Sprintf("cluster_known_nodes:%d\r", nodes)) || !strings.Contains(figures, "cluster_complete:yes") {
			return errors.New(info + figures)
		}
		return nil
	})
}

// TestMembersUnderLoad changes the membership while a client library writes. Two nodes are added,
// one of them is removed, another node is killed and replaced automatically, and both return. No
// acknowledged write is lost.
func TestMembersUnderLoad(t *testing.T) {
	e2e.LongOnly(t)
	args := []string{"--quorate-replace-after", "3"}
	c := harness.New(t, harness.Options{Loopback: true, Args: args})
	l := newLedger(t, c.Addrs())
	fourth, fifth := oneMore(t, c, "node4", append(args, "--availability-zone", "rack 4")...), oneMore(t, c, "node5", args...)
	if info := e2e.AwaitText(t, fourth, "INFO", "server"); !strings.Contains(info, "availability_zone:rack 4\r") {
		t.Error("INFO server doesn't name the zone")
	}
	join := func(addr string) {
		host, port, err := net.SplitHostPort(addr)
		e2e.Must(t, err)
		e2e.AwaitText(t, c.Addr(0), "CLUSTER", "MEET", host, port)
	}
	join(fourth)
	join(fifth)
	whole(t, c.Addr(0), 5)

	left := e2e.AwaitText(t, fourth, "CLUSTER", "MYID")
	e2e.AwaitText(t, c.Addr(0), "CLUSTER", "FORGET", left)
	whole(t, c.Addr(0), 4)
	e2e.Eventually(t, "the removed node says so", func() error {
		if _, err := e2e.Ask(fourth, "GET", "k"); err == nil || !strings.Contains(err.Error(), "removed from the cluster") {
			return fmt.Errorf("it says %v", err)
		}
		return nil
	})

	e2e.Must(t, c.Kill(1))
	e2e.Eventually(t, "the killed node counts as failed", func() error {
		if nodes := e2e.AwaitText(t, c.Addr(0), "CLUSTER", "NODES"); !strings.Contains(nodes, "fail") {
			return errors.New(nodes)
		}
		return nil
	})
	whole(t, c.Addr(0), 4) // without it

	e2e.AwaitText(t, fourth, "CLUSTER", "RESET")
	if now := e2e.AwaitText(t, fourth, "CLUSTER", "MYID"); now == left {
		t.Error("a removed node keeps its ID")
	}
	join(fourth)
	e2e.Must(t, c.Restart(1))
	whole(t, c.Addr(0), 5)
	l.check(t)
}
