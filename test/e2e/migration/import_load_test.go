package migration

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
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

const small = 8

var movingMB = flag.Int("e2e.movingmb", small, "megabytes that move in under load; 1000 with -e2e.long")

// fillMixed writes roughly the given number of megabytes, in values of all types.
func fillMixed(t *testing.T, addr string, mb int) {
	t.Helper()
	const script = `local pad = string.rep(ARGV[1], 100)
		for i = 1, 250 do
			local k = ARGV[1] .. ':' .. i
			redis.call('SET', 'string:' .. k, pad .. i .. pad)
			redis.call('HSET', 'hash:' .. k, 'a', i, 'b', pad, 'c', ARGV[1])
			for j = 1, 10 do redis.call('ZADD', 'zset:' .. k, i * j, 'member' .. j .. ':' .. i) end
			redis.call('RPUSH', 'list:' .. ARGV[1], pad .. i)
			redis.call('SADD', 'set:' .. ARGV[1], k)
			if i % 10 == 0 then redis.call('XADD', 'stream:' .. ARGV[1], '*', 'f', pad) redis.call('EXPIRE', 'string:' .. k, 100000) end
		end`
	conn, err := wire.Dial(context.Background(), addr, e2e.Timeout)
	e2e.Must(t, err)
	defer conn.Close()
	for i := 0; ; i++ {
		e2e.Do(t, conn, "EVAL", script, "0", strconv.Itoa(100000+i))
		if i%10 != 0 {
			continue
		}
		text, err := e2e.InfoOf(addr, "memory", "used_memory")
		e2e.Must(t, err)
		if used, _ := strconv.Atoi(text); used > mb<<20 {
			return
		}
	}
}

// movingClients write continuously and record the acknowledged writes. They can be switched to
// another server.
type movingClients struct {
	t       *testing.T
	addr    atomic.Pointer[string]
	stopped atomic.Bool
	wg      sync.WaitGroup
	writes  atomic.Int64

	mu    sync.Mutex
	conns map[*wire.Conn]bool
	acked map[string]int // the last value of each key
}

const movingKeys = 500 // per client

func startClients(t *testing.T, addr string) *movingClients {
	c := &movingClients{t: t, conns: map[*wire.Conn]bool{}, acked: map[string]int{}}
	c.addr.Store(&addr)
	t.Cleanup(c.stop)
	for w := range 4 {
		c.wg.Go(func() {
			for n := 1; !c.stopped.Load(); {
				conn, err := wire.Dial(context.Background(), *c.addr.Load(), e2e.Timeout)
				if err != nil {
					time.Sleep(10 * time.Millisecond)
					continue
				}
				c.mu.Lock()
				c.conns[conn] = true
				c.mu.Unlock()
				for ; !c.stopped.Load(); n++ {
					key := fmt.Sprintf("client%d:%d", w, n%movingKeys)
					if r, err := conn.Do("SET", key, strconv.Itoa(n)); err != nil || r.IsError() {
						break // Reconnect and repeat the write.
					}
					c.writes.Add(1)
					c.mu.Lock()
					c.acked[key] = n
					c.mu.Unlock()
					time.Sleep(time.Millisecond) // Leave CPU time for the servers.
				}
				c.mu.Lock()
				delete(c.conns, conn)
				c.mu.Unlock()
				conn.Close()
			}
		})
	}
	return c
}

// move switches the clients to another server.
func (c *movingClients) move(addr string) {
	c.addr.Store(&addr)
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn := range c.conns {
		conn.Close()
	}
}

func (c *movingClients) stop() {
	c.stopped.Store(true)
	c.wg.Wait()
}

// check verifies that a server has all acknowledged writes.
func (c *movingClients) check(addr string) {
	c.t.Helper()
	conn, err := wire.Dial(context.Background(), addr, e2e.Timeout)
	e2e.Must(c.t, err)
	defer conn.Close()
	lost := 0
	for key, want := range c.acked {
		// The last write of each client may have been executed without a reply.
		if got, _ := strconv.Atoi(string(e2e.Do(c.t, conn, "GET", key).Str)); got != want && got != want+movingKeys {
			lost++
			c.t.Logf("%s is %d, and %d was acknowledged", key, got, want)
		}
	}
	if lost > 0 || len(c.acked) == 0 {
		c.t.Errorf("%d of %d keys lack an acknowledged write", lost, len(c.acked))
	}
}

// waitLong is like e2e.Eventually, with a timeout that grows with the size of the data.
func waitLong(t *testing.T, mb int, what string, check func() error) {
	t.Helper()
	poll.NoError(t, e2e.Timeout+time.Duration(mb)*5*time.Second/2, what, check)
}

// TestMoveInUnderLoad imports a redis-server into three nodes under load. Links break and leaders
// fail during both the full sync and the command stream. After the cutover, the data is equal and
// no acknowledged write is missing.
func TestMoveInUnderLoad(t *testing.T) {
	mb := *movingMB
	if *e2e.LongRuns && mb == small {
		mb = 1000
	}
	o := startOldServer(t, "", "--enable-debug-command", "yes", "--client-output-buffer-limit", "replica 0 0 0", "--repl-backlog-size", "256mb", "--repl-diskless-sync-delay", "0")
	fillMixed(t, o.addr, mb)
	clients := startClients(t, o.addr)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true,
		// Without save points, the nodes do not write a large file at shutdown.
		Args: []string{"--enable-debug-command", "yes", "--save", ""}})
	began := time.Now()
	host, port, _ := net.SplitHostPort(o.proxy.Addr().String())
	e2e.Text(t, c.Addr(0), "REPLICAOF", host, port)

	if mb > small { // A small sync finishes too quickly to be observed.
		first := e2e.LeaderOf(t, c)
		waitLong(t, mb, "the file comes", e2e.ReplicationFieldIs(c.Addr(first), "master_sync_read_bytes", func(s string) bool { return len(s) > 6 }))
		o.cut()
		waitLong(t, mb, "the file is loaded", e2e.ReplicationFieldIs(c.Addr(first), "quorate_follow_keys_loaded", func(s string) bool { return len(s) > 3 }))
		e2e.Must(t, c.Kill(first))
		t.Logf("after %v node %d ended while it loaded the file", time.Since(began).Round(time.Second), first)
		e2e.Must(t, c.Restart(first))
	}
	up := func(s string) bool { return s == "up" }
	waitLong(t, mb, "the stream is followed", func() error { return e2e.ReplicationFieldIs(c.Addr(e2e.LeaderOf(t, c)), "master_link_status", up)() })
	t.Logf("the stream is followed after %v; %d writes", time.Since(began).Round(100*time.Millisecond), clients.writes.Load())
	full, err := e2e.InfoOf(o.addr, "stats", "sync_full")
	e2e.Must(t, err)

	o.cut()
	leader := e2e.LeaderOf(t, c)
	e2e.Must(t, c.Kill(leader))
	e2e.Must(t, c.Restart(leader))
	addr := c.Addr(e2e.LeaderOf(t, c))
	waitLong(t, mb, "the next leader follows", e2e.ReplicationFieldIs(addr, "master_link_status", up))
	if mb > small {
		e2e.Text(t, addr, "FAILOVER")
		e2e.Eventually(t, "the leader changes", func() error {
			if c.Addr(e2e.LeaderOf(t, c)) == addr {
				return errors.New("it is the same")
			}
			return nil
		})
		addr = c.Addr(e2e.LeaderOf(t, c))
		waitLong(t, mb, "the third leader follows", e2e.ReplicationFieldIs(addr, "master_link_status", up))
	}
	if again, err := e2e.InfoOf(o.addr, "stats", "sync_full"); err != nil || again != full {
		t.Errorf("the whole state was sent %s times before the failovers and %s after: %v", full, again, err)
	}

	// Perform the cutover as the manual describes it.
	paused := time.Now()
	e2e.Text(t, o.addr, "CLIENT", "PAUSE", "600000", "WRITE")
	waitLong(t, mb, "the offsets meet", func() error {
		end, err := e2e.InfoOf(o.addr, "replication", "master_repl_offset")
		if err != nil {
			return err
		}
		return e2e.ReplicationFieldIs(addr, "slave_repl_offset", func(s string) bool { return s == end })()
	})
	if n, err := e2e.InfoOf(addr, "replication", "quorate_follow_failed_commands"); err != nil || n != "0" {
		t.Errorf("%s commands failed here: %v", n, err)
	}
	t.Logf("the offsets met %v after the pause", time.Since(paused).Round(time.Millisecond))
	e2e.AwaitDigest(t, e2e.Digest(t, o.addr), c.Addrs()...)
	e2e.Text(t, addr, "REPLICAOF", "NO", "ONE")
	before := clients.writes.Load()
	clients.move(c.Addr(0))
	e2e.Eventually(t, "the clients write at the new server", func() error {
		if clients.writes.Load() < before+100 {
			return errors.New("they don't")
		}
		return nil
	})
	clients.stop()
	clients.check(c.Addr(1))
	if peak, err := harness.PeakBytes(c.Pids()); err == nil {
		old, _ := e2e.InfoOf(o.addr, "memory", "used_memory_peak")
		n, _ := strconv.Atoi(old)
		t.Logf("largest memory of a node: about %d MB (average), %d MB of data at the old server; %d writes", peak>>20/int64(c.Len()), n>>20, clients.writes.Load())
	}
}

// TestMoveInWhileLeadMoves checks that a node that loses and regains its leadership during a full
// sync continues with the same RDB file.
func TestMoveInWhileLeadMoves(t *testing.T) {
	t.Parallel()
	o := startOldServer(t, "", "--repl-diskless-sync-delay", "0", "--rdb-key-save-delay", "1000")
	e2e.Text(t, o.addr, "EVAL", "for i = 1, 4000 do redis.call('SET', i, string.rep(i, 100)) end", "0")
	c := e2e.StartLoopbackPlainNodes(t)
	first := c.Addr(e2e.LeaderOf(t, c))
	host, port, _ := net.SplitHostPort(o.proxy.Addr().String())
	e2e.Text(t, first, "REPLICAOF", host, port)
	e2e.Eventually(t, "the file comes", e2e.ReplicationFieldIs(first, "master_sync_read_bytes", func(s string) bool { return len(s) > 3 }))
	for _, to := range []string{c.Addr((slices.Index(c.Addrs(), first) + 1) % c.Len()), first} {
		host, port, _ := net.SplitHostPort(to)
		e2e.Eventually(t, to+" leads", func() error {
			got := c.Addr(e2e.LeaderOf(t, c))
			if got == to {
				return nil
			}
			// This is refused until the previous failover ends.
			_, err := e2e.Ask(first, "FAILOVER", "TO", host, port)
			return fmt.Errorf("%s leads; %v", got, err)
		})
	}
	e2e.Eventually(t, "the stream is followed", e2e.ReplicationFieldIs(first, "master_link_status", func(s string) bool { return s == "up" }))
	if n := e2e.Text(t, first, "DBSIZE"); n != "4000" {
		t.Errorf("%s keys have come", n)
	}
	// The other leader may also have requested a full sync.
	if full, err := e2e.InfoOf(o.addr, "stats", "sync_full"); err != nil || full != "1" && full != "2" {
		t.Errorf("the whole state was sent %s times: %v", full, err)
	}
}
