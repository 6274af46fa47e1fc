package migration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// oldServer is a redis-server that clients write to, behind a proxy whose connections can be cut.
type oldServer struct {
	t     *testing.T
	addr  string
	proxy net.Listener

	mu    sync.Mutex
	conns []net.Conn
	wg    sync.WaitGroup

	writers sync.WaitGroup
	stop    atomic.Bool
	written atomic.Int64
}

// startOldServer starts a redis-server. An empty binary selects the installed one.
func startOldServer(t *testing.T, binary string, args ...string) *oldServer {
	t.Helper()
	c := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Binary: binary, Args: append([]string{"--repl-backlog-size", "64mb"}, args...)})
	o := &oldServer{t: t, addr: c.Addr(0)}
	var err error
	o.proxy, err = net.Listen("tcp", "127.0.0.1:0")
	e2e.Must(t, err)
	o.wg.Go(o.accept)
	t.Cleanup(func() {
		o.stop.Store(true)
		o.writers.Wait()
		o.proxy.Close()
		o.cut()
		o.wg.Wait()
	})
	return o
}

// fill sends the given number of commands in pipelines, and ignores error replies.
func (o *oldServer) fill(n int, next func(r *rand.Rand) []string) {
	o.t.Helper()
	conn, err := wire.Dial(context.Background(), o.addr, e2e.Timeout)
	e2e.Must(o.t, err)
	defer conn.Close()
	r := rand.New(rand.NewPCG(1, 2))
	for i := 0; i < n; i += 100 {
		sent := 0
		for range 100 {
			for _, words := range separate(next(r)) {
				conn.Send(words...)
				sent++
			}
		}
		e2e.Must(o.t, conn.Flush())
		for range sent {
			_, err := conn.Receive()
			e2e.Must(o.t, err)
		}
	}
}

// separate splits a list of words into commands at each ";".
func separate(words []string) (commands [][]string) {
	for {
		end := slices.Index(words, ";")
		if end < 0 {
			return append(commands, words)
		}
		commands, words = append(commands, words[:end]), words[end+1:]
	}
}

// write runs three writers until stop is set.
func (o *oldServer) write(next func(r *rand.Rand) []string) {
	o.t.Helper()
	for w := range 3 {
		conn, err := wire.Dial(context.Background(), o.addr, e2e.Timeout)
		e2e.Must(o.t, err)
		e2e.Do(o.t, conn, "SELECT", strconv.Itoa(w%2*5))
		o.writers.Go(func() {
			defer conn.Close()
			r := rand.New(rand.NewPCG(3, uint64(w)))
			for !o.stop.Load() {
				for _, words := range separate(next(r)) {
					if _, err := conn.Do(words...); err != nil {
						o.t.Errorf("a client of the old server: %v", err)
						return
					}
				}
				o.written.Add(1)
			}
		})
	}
}

// startOld starts a redis-server with keys of all types, and clients that keep writing to it.
func startOld(t *testing.T, keys int) *oldServer {
	t.Helper()
	o := startOldServer(t, "", "--enable-debug-command", "yes")
	e2e.Text(t, o.addr, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function{function_name='seven', callback=function() return 7 end, flags={'no-writes'}}")
	next := func(r *rand.Rand) []string { return randomWrite(r, keys) }
	o.fill(keys, next)
	o.write(next)
	return o
}

// randomWrite returns a random write command. The number in a key determines its type.
func randomWrite(r *rand.Rand, keys int) []string {
	n := r.IntN(keys)
	key, value := "key"+strconv.Itoa(n), strconv.Itoa(r.IntN(1000))
	if r.IntN(50) == 0 {
		return [][]string{{"DEL", key}, {"PEXPIRE", key, strconv.Itoa(1 + r.IntN(300))}, {"EXPIRE", key, "1000"}, {"PERSIST", key}}[r.IntN(4)]
	}
	switch n % 8 {
	case 0:
		return []string{"SET", key, value, "EX", "1000"}
	case 1:
		return []string{"INCRBYFLOAT", key, "0." + value}
	case 2:
		return []string{"RPUSH", key, value, value}
	case 3:
		return []string{"HSET", key, value, value, "field", value}
	case 4:
		return []string{"SADD", key, value, "m" + value}
	case 5:
		return []string{"ZADD", key, value, "m" + value}
	case 6:
		return []string{"XADD", key, "MAXLEN", "~", "50", "*", "f", value}
	}
	return []string{"EVAL", "redis.call('APPEND', KEYS[1], ARGV[1]) return redis.call('SPOP', KEYS[2])", "2", key, "key" + strconv.Itoa(n-n%8+4), value}
}

func (o *oldServer) accept() {
	for {
		in, err := o.proxy.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", o.addr)
		if err != nil {
			in.Close()
			continue
		}
		o.mu.Lock()
		o.conns = append(o.conns, in, out)
		o.mu.Unlock()
		for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
			o.wg.Go(func() {
				_, _ = io.Copy(pair[0], pair[1]) // Both connections are closed when either fails.
				in.Close()
				out.Close()
			})
		}
	}
}

// cut closes all connections of the proxy.
func (o *oldServer) cut() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.conns {
		c.Close()
	}
	o.conns = nil
}

// follow makes a server replicate from the old one, and waits until it does.
func (o *oldServer) follow(addr string) {
	o.t.Helper()
	host, port, _ := net.SplitHostPort(o.proxy.Addr().String())
	if got := e2e.Text(o.t, addr, "REPLICAOF", host, port); got != "OK" {
		o.t.Fatalf("REPLICAOF: %s", got)
	}
	o.follows(addr)
}

// follows waits until a server has advanced beyond the current replication offset.
func (o *oldServer) follows(addr string) {
	o.t.Helper()
	before, err := e2e.InfoOf(o.addr, "replication", "master_repl_offset")
	e2e.Must(o.t, err)
	goal, _ := strconv.Atoi(before)
	e2e.Eventually(o.t, "the stream is followed", func() error {
		status, err := e2e.InfoOf(addr, "replication", "master_link_status")
		if err != nil || status != "up" {
			return fmt.Errorf("the link is %s: %v", status, err)
		}
		text, err := e2e.InfoOf(addr, "replication", "slave_repl_offset")
		if at, _ := strconv.Atoi(text); err == nil && at <= goal {
			err = fmt.Errorf("at %d of %d", at, goal)
		}
		return err
	})
}

// quiet stops the writers.
func (o *oldServer) quiet() {
	o.stop.Store(true)
	o.writers.Wait()
}

// meet waits until a server has caught up with the replication stream.
func (o *oldServer) meet(addr string) {
	o.t.Helper()
	e2e.Eventually(o.t, "the offsets meet", func() error {
		a, err := e2e.InfoOf(o.addr, "replication", "master_repl_offset")
		e2e.Must(o.t, err)
		b, err := e2e.InfoOf(addr, "replication", "slave_repl_offset")
		if err == nil && a != b {
			err = fmt.Errorf("%s there and %s here", a, b)
		}
		return err
	})
}

// moveOut stops the writes to the old server, compares the data and promotes the new server.
func (o *oldServer) moveOut(addrs []string) {
	t := o.t
	t.Helper()
	addr := addrs[0]
	if r, err := e2e.Ask(addr, "SET", "x", "y"); err == nil || !strings.HasPrefix(string(r.Str), "READONLY ") {
		t.Errorf("a write while following: %s %v", r.Raw, err)
	}
	if got := e2e.Reply(t, addr, "FCALL", "seven", "0"); string(got.Raw) != ":7\r\n" {
		t.Errorf("the function of the old server: %s", got.Raw)
	}
	o.quiet()
	e2e.Text(t, o.addr, "CLIENT", "PAUSE", "600000", "WRITE")
	o.meet(addr)
	if n, err := e2e.InfoOf(addr, "replication", "quorate_follow_failed_commands"); err != nil || n != "0" {
		t.Errorf("%s commands failed here: %v", n, err)
	}
	want := e2e.Text(t, o.addr, "DEBUG", "DIGEST")
	for _, a := range addrs {
		if got := e2e.Text(t, a, "DEBUG", "DIGEST"); got != want {
			t.Errorf("%s has other data than the old server, after %d writes", a, o.written.Load())
		}
	}
	if got := e2e.Text(t, addr, "REPLICAOF", "NO", "ONE"); got != "OK" {
		t.Fatalf("REPLICAOF NO ONE: %s", got)
	}
	for _, a := range addrs {
		e2e.Text(t, a, "SET", "new", "1")
	}
	if r := e2e.Reply(t, addr, "ROLE"); string(r.Elems[0].Str) != "master" {
		t.Errorf("ROLE: %s", r.Raw)
	}
}

// TestMoveIn replicates from a redis-server under load. A broken link or a crash neither loses nor
// repeats a write, and causes no second full sync.
func TestMoveIn(t *testing.T) {
	t.Parallel()
	o := startOld(t, 20000)
	c := e2e.StartStandalone(t)
	e2e.Text(t, c.Addr(0), "SET", "own", "1")
	o.follow(c.Addr(0))
	o.cut()
	o.follows(c.Addr(0))
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, c.Restart(0))
	o.follows(c.Addr(0))
	if full, err := e2e.InfoOf(o.addr, "stats", "sync_full"); err != nil || full != "1" {
		t.Errorf("the old server has sent its whole state %s times: %v", full, err)
	}
	if slave, err := e2e.InfoOf(o.addr, "replication", "slave0"); err != nil || !strings.Contains(slave, "port="+strings.Split(c.Addr(0), ":")[1]+",state=online") {
		t.Errorf("the old server shows its replica as %s: %v", slave, err)
	}
	o.moveOut(c.Addrs())
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(context.Background()))
	if got := e2e.Text(t, c.Addr(0), "GET", "new"); got != "1" {
		t.Errorf("after the cut-over and a restart: %q", got)
	}
}

// TestMoveInFailover replicates into three nodes in plain mode while their leader fails.
func TestMoveInFailover(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	o := startOld(t, 4000)
	c := e2e.StartLoopbackPlainNodes(t)
	o.follow(c.Addr(1))
	leader := -1
	e2e.Eventually(t, "a node leads", func() error {
		for i := range c.Len() {
			if info, err := e2e.Ask(c.Addr(i), "INFO", "quorate"); err == nil && strings.Contains(string(info.Str), "group1:state=leader,serving=true") {
				leader = i
				return nil
			}
		}
		return errors.New("none does")
	})
	e2e.Must(t, c.Kill(leader))
	o.follows(c.Addr((leader + 1) % 3))
	e2e.Must(t, c.Restart(leader))
	o.follows(c.Addr(leader))
	// Sentinel asks nodes to follow their leader.
	host, port, _ := net.SplitHostPort(c.Addr(0))
	if got := e2e.Text(t, c.Addr(1), "REPLICAOF", host, port); got != "OK" {
		t.Errorf("REPLICAOF of a member: %s", got)
	}
	if full, err := e2e.InfoOf(o.addr, "stats", "sync_full"); err != nil || full != "1" {
		t.Errorf("the old server has sent its whole state %s times: %v", full, err)
	}
	o.moveOut([]string{c.Addr(0), c.Addr(2)})
	// As in Redis, the node that was told to follow has become a read-only replica.
	if r, err := e2e.Ask(c.Addr(1), "SET", "new", "2"); err == nil || !strings.HasPrefix(string(r.Str), "READONLY ") {
		t.Errorf("a write at the replica: %s %v", r.Raw, err)
	}
	if got, want := e2e.Text(t, c.Addr(1), "DEBUG", "DIGEST"), e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST"); got != want {
		t.Errorf("the replica has digest %s, want %s", got, want)
	}
}

// TestReplicaOfRefusals checks that REPLICAOF immediately rejects an invalid source and changes
// nothing.
func TestReplicaOfRefusals(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	e2e.Text(t, addr, "SET", "own", "1")
	_, self, _ := net.SplitHostPort(addr)
	for _, row := range []struct{ host, port, want string }{
		{"127.0.0.1", self, "this is the server itself"},
		{"127.0.0.1", "x", "not an integer"},
		{"127.0.0.1", "70000", "Invalid master port"},
		{"a b", "6379", "Invalid master host"},
	} {
		if r, err := e2e.Ask(addr, "REPLICAOF", row.host, row.port); err == nil || !strings.Contains(string(r.Str), row.want) {
			t.Errorf("REPLICAOF %s %s: %q, want %q", row.host, row.port, r.Raw, row.want)
		}
	}
	e2e.Text(t, addr, "SET", "own", "2")
	cluster := e2e.StartCluster(t)
	if r, err := e2e.Ask(cluster.Addr(0), "REPLICAOF", "127.0.0.1", self); err == nil || string(r.Str) != "ERR REPLICAOF not allowed in cluster mode." {
		t.Errorf("in cluster mode: %s", r.Raw)
	}
	host, port, _ := net.SplitHostPort(cluster.Addr(0))
	if r, err := e2e.Ask(addr, "REPLICAOF", host, port); err == nil || !strings.Contains(string(r.Str), "cluster mode") {
		t.Errorf("REPLICAOF a node of a cluster: %s", r.Raw)
	}
}

// fakeOld starts a server that answers PSYNC with a fixed response and then closes the connection.
func fakeOld(t *testing.T, answer string) (host, port string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	e2e.Must(t, err)
	var wg sync.WaitGroup
	t.Cleanup(func() {
		l.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer conn.Close()
				b := make([]byte, 4096)
				for {
					n, err := conn.Read(b)
					if err != nil {
						return
					}
					if strings.Contains(string(b[:n]), "PSYNC") {
						_, _ = io.WriteString(conn, answer) // the other end may be gone
						return
					}
					if _, err := io.WriteString(conn, "+OK\r\n"); err != nil {
						return
					}
				}
			})
		}
	})
	host, port, err = net.SplitHostPort(l.Addr().String())
	e2e.Must(t, err)
	return host, port
}

// TestMoveInNonsense replicates from servers that send invalid data. INFO reports the problem, and
// existing data is kept.
func TestMoveInNonsense(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	e2e.Text(t, addr, "SET", "own", "1")
	full := "+FULLRESYNC " + strings.Repeat("a", 40) + " 7\r\n"
	for _, row := range []struct{ answer, want string }{
		{full + "$9\r\nREDIS0099", "version 99 of the format"},
		{full + "$900000000000\r\nREDIS0009", "was interrupted after 9 bytes"},
		{full + "$18\r\nREDIS0009\xfe\x63\x00\x01a\x01b\xff\x00", "RDB file; this server's data is unchanged"},
		{full + "$-1\r\n", "instead of an RDB file"},
		{full, "wait for the file"},
		{"+FULLRESYNC a b\r\n", "unexpected reply to PSYNC"},
		{"+CONTINUE\r\n", "unexpected reply to PSYNC"},
		{"-NOMASTERLINK Can't SYNC while not connected with my master\r\n", "NOMASTERLINK"},
		{strings.Repeat("x", 1<<20), "buffer full"},
	} {
		host, port := fakeOld(t, row.answer)
		e2e.Text(t, addr, "REPLICAOF", host, port)
		e2e.Eventually(t, "INFO says "+row.want, func() error {
			why, err := e2e.InfoOf(addr, "replication", "quorate_follow_last_error")
			if err == nil && !strings.Contains(why, row.want) {
				err = errors.New(why)
			}
			return err
		})
		if got := e2e.Text(t, addr, "GET", "own"); got != "1" {
			t.Fatalf("after %q the data is gone", row.answer[:min(len(row.answer), 80)])
		}
		e2e.Text(t, addr, "REPLICAOF", "NO", "ONE")
	}
	e2e.Text(t, addr, "SET", "own", "2")
}
