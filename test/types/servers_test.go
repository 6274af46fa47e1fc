package types

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
	"github.com/quorate/quorate/tool/backup"
)

// These checks cover the mechanisms above the state machine, with real servers.

const timeout = 90 * time.Second

// cluster is a server in plain mode, with a connection to its first node.
type cluster struct {
	*harness.Cluster
	conn *wire.Conn
}

func start(t *testing.T, nodes int, args ...string) *cluster {
	t.Helper()
	self, err := os.Executable()
	noError(t, err)
	c := &cluster{Cluster: harness.New(t, harness.Options{
		Kind: harness.Quorate{Plain: nodes > 1}, Nodes: nodes, Loopback: true, Ready: timeout,
		Binary: self, Env: []string{serverEnv + "=yes"},
		Args: append([]string{"--enable-debug-command", "yes", "--save", ""}, args...),
	})}
	c.connect(t)
	return c
}

func (c *cluster) connect(t *testing.T) {
	conn, err := wire.Dial(t.Context(), c.Addr(0), timeout)
	noError(t, err)
	t.Cleanup(func() { conn.Close() })
	c.conn = conn
}

// restart kills the first node and starts it again.
func (c *cluster) restart(t *testing.T) {
	noError(t, c.Restart(0))
	noError(t, c.WaitReady(t.Context()))
	c.connect(t)
}

func (c *cluster) access() backup.Access { return backup.Access{Addr: c.Addr(0), Timeout: timeout} }

// do repeats a command while the server replies that it cannot run it yet.
func (c *cluster) do(t *testing.T, args ...string) (r wire.Reply) {
	t.Helper()
	poll.NoError(t, timeout, "the server runs "+args[0], func() (err error) {
		if r, err = c.conn.Do(args...); !r.IsError() {
			noError(t, err)
		} else if code, _, _ := strings.Cut(string(r.Str), " "); code == "TRYAGAIN" || code == "LOADING" {
			return fmt.Errorf("%s", r.Str)
		}
		return nil
	})
	return r
}

func (c *cluster) digest(t *testing.T, key string) string {
	t.Helper()
	return must(t, c, "DEBUG", "DIGEST-VALUE", key).Strings()[0]
}

// await repeats a command until its reply, or an element of it, contains want.
func (c *cluster) await(t *testing.T, want string, args ...string) {
	t.Helper()
	poll.NoError(t, timeout, fmt.Sprintf("%q replies %q", args, want), func() error {
		r := c.do(t, args...)
		if got := string(r.Str) + strings.Join(r.Strings(), " "); !strings.Contains(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// count returns the sum of a field of INFO over all nodes.
func (c *cluster) count(t *testing.T, field string) (sum int) {
	for _, addr := range c.Addrs() {
		r, err := wire.Once(t.Context(), addr, timeout, "INFO", "quorate")
		noError(t, err)
		_, rest, _ := strings.Cut(string(r.Str), field+":")
		var n int
		_, err = fmt.Sscan(rest, &n)
		noError(t, err)
		sum += n
	}
	return sum
}

func (c *cluster) transaction(t *testing.T, commands ...[]string) []wire.Reply {
	t.Helper()
	must(t, c, "MULTI")
	run(t, c, commands)
	replies := must(t, c, "EXEC").Elems
	if i := slices.IndexFunc(replies, wire.Reply.IsError); i >= 0 {
		t.Fatalf("%.40q in a transaction: %s", commands[i], replies[i].Str)
	}
	return replies
}

// fill stores all values, and applies their first change.
func (c *cluster) fill(t *testing.T, vs values) {
	for _, v := range vs {
		v.put(t, c, v.key)
		run(t, c, v.changes(v.key, 1))
	}
}

// shardTags returns a hash tag for each shard of a server that has two.
func (c *cluster) shardTags(t *testing.T) [2]string {
	shards, err := harness.Shards(t.Context(), c.Addr(0))
	noError(t, err)
	other := slices.IndexFunc(shards[:], func(shard int) bool { return shard != shards[0] })
	return [2]string{tag(0), tag(uint16(other))}
}

// checkReplicas lets the primary compare three replicas.
func checkReplicas(t *testing.T, vs values) {
	c := start(t, 3, "--quorate-compare-every", "1")
	c.fill(t, vs)
	before := c.count(t, "replicas_compared") + 1 // One may have begun before the last write.
	poll.True(t, timeout, "the replicas are compared", func() bool {
		return c.count(t, "replicas_compared") > before
	})
	if n := c.count(t, "replicas_differed"); n != 0 {
		t.Errorf("%d comparisons found a difference", n)
	}
	vs.each(t, func(t *testing.T, v *value) { v.want(t, c, v.key, v.after[1], "the replicated value") })
}

// checkMigration merges two shards that both have each value, and then restarts the server.
func checkMigration(t *testing.T, vs values) {
	c := start(t, 1)
	noError(t, c.Divide(t.Context(), 2))
	tags := c.shardTags(t)
	for _, v := range vs {
		v.put(t, c, tags[0]+v.key)
		v.put(t, c, tags[1]+v.key)
	}
	noError(t, c.Divide(t.Context(), 1))
	for _, v := range vs {
		run(t, c, slices.Concat(v.changes(tags[0]+v.key, 1), v.changes(tags[1]+v.key, 1)))
	}
	c.restart(t)
	vs.each(t, func(t *testing.T, v *value) {
		for _, tag := range tags {
			v.want(t, c, tag+v.key, v.after[1], "the value after a migration and a restart")
		}
	})
}

// checkCrossShard changes a value in each of two shards, so that one must travel there and back.
func checkCrossShard(t *testing.T, vs values) {
	c := start(t, 1)
	noError(t, c.Divide(t.Context(), 2))
	tags := c.shardTags(t)
	vs.each(t, func(t *testing.T, v *value) {
		a, b := tags[0]+v.key, tags[1]+v.key
		v.put(t, c, a)
		expect(t, c, "1", "COPY", a, b)
		c.transaction(t, slices.Concat(v.changes(a, 1), v.changes(b, 1))...)
		v.want(t, c, a, v.after[1], "the first value of a transaction")
		v.want(t, c, b, v.after[1], "the second value of a transaction")
		for _, r := range c.transaction(t, []string{"TYPE", a}, []string{"TYPE", b}) {
			if string(r.Str) != v.typeName {
				t.Errorf("TYPE in a cross-shard read replies %s", r.Str)
			}
		}
		expect(t, c, "1", script(a, v.changes(a, 2), b+"/counter")...)
		v.want(t, c, a, v.after[2], "the value after a script that was rolled back and repeated")
		must(t, c, "RENAME", a, b)
		v.want(t, c, b, v.after[2], "the value that was renamed to another shard")
		expect(t, c, "1", "DEL", a, b)
	})
}

// checkBackup restores a backup atomically, with RESTORE, and with the commands that rebuild large values.
func checkBackup(t *testing.T, vs values) {
	c := start(t, 1)
	access := c.access()
	vs.each(t, func(t *testing.T, v *value) {
		const expiry = "4102444800000"
		must(t, c, "FLUSHALL")
		c.fill(t, values{v})
		must(t, c, "PEXPIREAT", v.key, expiry)
		path := filepath.Join(t.TempDir(), "backup")
		_, err := backup.Take(t.Context(), backup.TakeOptions{From: access, To: path, Progress: io.Discard})
		noError(t, err)
		verify := func(different int64) {
			t.Helper()
			got, err := backup.Verify(t.Context(), backup.VerifyOptions{From: path, Against: &access, DB: -1, Progress: io.Discard})
			noError(t, err)
			if got.Compared.Different != different || got.Compared.Equal != 1-different || got.Contents.ByType[v.typeName] != 1 {
				t.Errorf("Verify finds %v and %+v, want %d different", got.Contents.ByType, got.Compared, different)
			}
		}
		for _, way := range []struct {
			atomic             bool
			largeFrom, rebuilt int64
		}{{atomic: true}, {largeFrom: 1 << 30}, {largeFrom: 1, rebuilt: 1}} {
			run(t, c, v.changes(v.key, 2))
			verify(1)
			done, err := backup.Restore(t.Context(), backup.RestoreOptions{
				From: path, To: access, Flush: way.atomic, Replace: !way.atomic, DB: -1, LargeFrom: way.largeFrom,
				Progress: io.Discard,
			})
			noError(t, err)
			if done.Pieces != way.rebuilt || done.Atomic != way.atomic {
				t.Errorf("the result is %+v, want %+v", done, way)
			}
			verify(0)
			expect(t, c, "1", "DBSIZE")
			expect(t, c, expiry, "PEXPIRETIME", v.key)
			must(t, c, "PERSIST", v.key)
			v.want(t, c, v.key, v.after[1], fmt.Sprintf("the value restored with %+v", way))
		}
	})
}

// checkFollow follows another server that has the value and changes it.
func checkFollow(t *testing.T, vs values) {
	c := start(t, 1)
	vs.each(t, func(t *testing.T, v *value) {
		port := fakePrimary(t, v.file(t), append(v.changes(v.key, 1), []string{"SET", "done", v.key}))
		must(t, c, "REPLICAOF", "127.0.0.1", port)
		c.await(t, v.key, "GET", "done")
		must(t, c, "REPLICAOF", "NO", "ONE")
		v.want(t, c, v.key, v.after[1], "the value from the followed server")
	})
}

// fakePrimary acts as a Redis server that sends its replicas a file and then some commands.
func fakePrimary(t *testing.T, file []byte, commands [][]string) (port string) {
	stream := fmt.Appendf(nil, "+FULLRESYNC %040d 0\r\n$%d\r\n%s", 1, len(file), file)
	for _, args := range commands {
		stream = wire.AppendCommand(stream, args...)
	}
	_, port, _ = net.SplitHostPort(listen(t, func(conn net.Conn) {
		for in := bufio.NewReader(conn); ; {
			raw, err := wire.ReadRaw(in, nil)
			switch request := string(raw); {
			case err != nil:
				return
			case strings.Contains(request, "PSYNC"):
				conn.Write(stream)
				io.Copy(io.Discard, in)
			case strings.Contains(request, "PING"):
				fmt.Fprint(conn, "+PONG\r\n")
			default:
				fmt.Fprint(conn, "-ERR unknown command\r\n")
			}
		}
	}))
	return port
}

// listen serves connections on a free loopback port until the test ends, and returns its address.
func listen(t *testing.T, serve func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() { // Ends with the listener.
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() { // Ends when the server at the other end stops.
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
	return l.Addr().String()
}
