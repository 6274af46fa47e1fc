package operations

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// These are the steps of the Redis course about the startup, configuration and clients of one
// server, with their verbatim commands and output. $PORT is the server's port, and $DIR its
// directory.

// courseRow is one exercise. Each step is a shell command and its output. A step that begins with
// "restart" restarts the server.
type courseRow struct {
	name  string
	conf  string // the content of redis.conf, or "" to start without one
	args  string // arguments after the configuration file
	steps [][2]string
	log   string // text that the server must log
}

var courseRows = []courseRow{
	{name: "T8 configuration file", conf: "port $PORT\nmaxclients 77\n", steps: [][2]string{
		{`redis-cli -p $PORT ping`, "PONG"}, {`redis-cli -p $PORT config get maxclients`, "maxclients\n77"}}},
	{name: "T9 directives as arguments", args: `--port $PORT --bind 127.0.0.1 -::1 --save 900 1 300 10`, steps: [][2]string{
		{`redis-cli -p $PORT config get bind`, "bind\n127.0.0.1 -::1"}, {`redis-cli -p $PORT config get save`, "save\n900 1 300 10"}}},
	{name: "T10 arguments behind the file", conf: "port 1\nmaxclients 77\n", args: `--port $PORT`, steps: [][2]string{
		{`redis-cli -p $PORT config get maxclients`, "maxclients\n77"}, {`redis-cli -p $PORT config get port`, "port\n$PORT"}}},
	{name: "T11 T12 CONFIG GET and SET", args: `--port $PORT`, steps: [][2]string{
		{`redis-cli -p $PORT config get '*' | grep -c -E '^(maxmemory|appendonly|timeout|loglevel|bind)$'`, "5"},
		{`redis-cli -p $PORT config set timeout 17`, "OK"}, {`redis-cli -p $PORT config get timeout`, "timeout\n17"}}},
	{name: "T13 T14 CONFIG REWRITE", conf: "# a comment\nport $PORT\ntimeout 10\n", steps: [][2]string{
		{`redis-cli -p $PORT config set timeout 20`, "OK"}, {"restart", ""}, {`redis-cli -p $PORT config get timeout`, "timeout\n10"},
		{`redis-cli -p $PORT config set timeout 30`, "OK"}, {`redis-cli -p $PORT config rewrite`, "OK"},
		{`head -3 redis.conf`, "# a comment\nport $PORT\ntimeout 30"}, {"restart", ""}, {`redis-cli -p $PORT config get timeout`, "timeout\n30"}}},
	{name: "T15 telnet", args: `--port $PORT`, steps: [][2]string{
		{`exec 3<>/dev/tcp/127.0.0.1/$PORT; printf 'set greeting Hello\r\nget greeting\r\nquit\r\n' >&3; cat <&3 | tr -d '\r'`, "+OK\n$5\nHello\n+OK"}}},
	{name: "T17 T18 many clients and pipelines", args: `--port $PORT`, steps: [][2]string{
		{`redis-benchmark -p $PORT -c 100 -P 50 -n 20000 -t set,get -q | tr '\r' '\n' | grep -c 'requests per second, p50'`, "2"},
		{`for i in $(seq 50); do printf 'echo %d\r\n' $i; done | redis-cli -p $PORT | tr '\n' ' '`, strings.TrimSpace(upTo(50))}}},
	{name: "T20 T21 T22 limits and former names", conf: "port $PORT\nmaxmemory 1288490188\ntcp-backlog 65536\nslave-serve-stale-data yes\nslave-read-only yes\n",
		steps: [][2]string{
			{`redis-cli -p $PORT config get maxmemory`, "maxmemory\n1288490188"}, {`redis-cli -p $PORT info memory | tr -d '\r' | grep ^maxmemory:`, "maxmemory:1288490188"},
			{`redis-cli -p $PORT config get tcp-backlog`, "tcp-backlog\n65536"},
			{`redis-cli -p $PORT config get slave-read-only`, "slave-read-only\nyes"}, {`redis-cli -p $PORT config get replica-read-only`, "replica-read-only\nyes"},
			{`redis-cli -p $PORT config get slave-serve-stale-data`, "slave-serve-stale-data\nyes"}},
		log: "WARNING: The TCP backlog setting of 65536 cannot be enforced because /proc/sys/net/core/somaxconn is set to the lower value of"},
	{name: "T23 pidfile", conf: "port $PORT\npidfile $DIR/redis.pid\n", steps: [][2]string{
		{`redis-cli -p $PORT info server | tr -d '\r' | grep -c "^process_id:$(cat redis.pid)$"`, "1"}}},
	{name: "S1 S2 port and addresses", conf: "port $PORT\nbind 127.0.0.1 -192.0.2.1 -::1\n", steps: [][2]string{
		{`redis-cli -h 127.0.0.1 -p $PORT ping`, "PONG"}, {`redis-cli -h 127.0.0.2 -p $PORT ping 2>&1`, "Could not connect to Redis at 127.0.0.2:$PORT: Connection refused"}}},
	{name: "S2 all addresses", conf: "port $PORT\nbind * -::*\n", steps: [][2]string{{`redis-cli -h 127.0.0.2 -p $PORT ping`, "PONG"}}},
	{name: "S3 requirepass", conf: "port $PORT\nrequirepass fTw&00g8*\n", steps: [][2]string{
		{`redis-cli -p $PORT get a`, "NOAUTH Authentication required."}, {`printf 'auth fTw&00g8*\nget a\n' | redis-cli -p $PORT`, "OK"},
		{`redis-cli -p $PORT auth wrong`, "WRONGPASS invalid username-password pair or user is disabled."},
		{`redis-cli -p $PORT -a 'fTw&00g8*' --no-auth-warning ping`, "PONG"}}},
	{name: "S5 rename-command", conf: "port $PORT\nrename-command FLUSHALL \"CUSTOMDELALL\"\nrename-command CONFIG \"CUSTOMCONF\"\n", steps: [][2]string{
		{`redis-cli -p $PORT flushall`, "ERR unknown command 'flushall', with args beginning with:"}, {`redis-cli -p $PORT customdelall`, "OK"},
		{`redis-cli -p $PORT config get port`, "ERR unknown command 'config', with args beginning with: 'get' 'port'"}, {`redis-cli -p $PORT customconf get port`, "port\n$PORT"}}},
}

func upTo(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "%d ", i+1)
	}
	return b.String()
}

func TestCourseRows(t *testing.T) {
	t.Parallel()
	e2e.Tool(t, "redis-cli")
	e2e.Tool(t, "redis-benchmark")
	for _, row := range courseRows {
		t.Run(row.name, func(t *testing.T) {
			ports, err := harness.FreePorts(1, 0)
			e2e.Must(t, err)
			dir := t.TempDir()
			fill := strings.NewReplacer("$PORT", strconv.Itoa(ports[0]), "$DIR", dir).Replace
			var args []string
			if row.conf != "" {
				e2e.Must(t, os.WriteFile(filepath.Join(dir, "redis.conf"), []byte(fill(row.conf)), 0o600))
				args = append(args, "./redis.conf")
			}
			args = append(args, strings.Fields(fill(row.args))...)
			p := e2e.StartIn(t, dir, append(args, "--quorate-metrics-port", "0"))
			ready := func() {
				// Connections queue up as soon as the server listens.
				e2e.Eventually(t, "the server answers", func() error {
					conn, err := net.Dial("tcp", harness.Addr(ports[0]))
					if err != nil {
						return err
					}
					defer conn.Close()
					e2e.Must(t, conn.SetDeadline(time.Now().Add(e2e.Timeout)))
					if _, err = conn.Write([]byte("PING\r\n")); err == nil {
						_, err = conn.Read(make([]byte, 1))
					}
					if errors.Is(err, io.EOF) { // The server requires TLS or another address.
						return nil
					}
					return err
				})
			}
			ready()
			for _, step := range row.steps {
				if step[0] == "restart" {
					e2e.Must(t, p.Stop(e2e.Timeout))
					e2e.Must(t, p.Start())
					ready()
					continue
				}
				cmd := exec.Command("/bin/bash", "-c", fill(step[0]))
				cmd.Dir = dir
				out, err := cmd.CombinedOutput()
				if got := strings.TrimSpace(string(out)); got != fill(step[1]) {
					t.Errorf("%s\n prints %q\n   want %q (%v)", step[0], got, fill(step[1]), err)
				}
			}
			log, err := os.ReadFile(p.LogPath())
			e2e.Must(t, err)
			if !strings.Contains(string(log), row.log) {
				t.Errorf("the log doesn't say %q:\n%s", row.log, log)
			}
		})
	}
}

// TestCourseRowT9 checks that replicaof is rejected in cluster mode with the same message as in
// Redis.
func TestCourseRowT9(t *testing.T) {
	t.Parallel()
	p := e2e.StartIn(t, t.TempDir(), []string{"--port", "0", "--cluster-enabled", "yes", "--replicaof", "127.0.0.1", "6379"})
	<-p.Exited()
	if log := p.LogTail(5); !strings.Contains(log, "replicaof directive not allowed in cluster mode") {
		t.Errorf("log: %s", log)
	}
}

// TestCourseRowT19 checks that a client beyond maxclients gets an error.
func TestCourseRowT19(t *testing.T) {
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	e2e.StartIn(t, t.TempDir(), []string{"--port", strconv.Itoa(ports[0]), "--maxclients", "20", "--quorate-metrics-port", "0"})
	for i := range 21 {
		var reply [100]byte
		n := 0
		e2e.Eventually(t, "a reply", func() error {
			conn, err := net.Dial("tcp", harness.Addr(ports[0]))
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = conn.Close() })
			if i < 20 {
				_, err = conn.Write([]byte("PING\r\n"))
				e2e.Must(t, err)
			}
			n, err = conn.Read(reply[:])
			return err
		})
		want := "+PONG\r\n"
		if i == 20 {
			want = "-ERR max number of clients reached\r\n"
		}
		if got := string(reply[:n]); got != want {
			t.Errorf("client %d: %q, want %q", i+1, got, want)
		}
	}
}

// TestCourseRowS4 checks that a server without bind and a password refuses connections from another
// machine, which is a network namespace here. It also covers T16, the default port.
func TestCourseRowS4(t *testing.T) {
	t.Parallel()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	cli := e2e.Tool(t, "redis-cli")
	m := e2e.NewNetwork(t, 2)
	server, client := m.Space(0), m.Space(1)
	e2e.Must(t, m.Process(0, t.TempDir(), binary).Start())
	in := func(ns, host string) string {
		out, err := e2e.RunTool("", "ip", "netns", "exec", ns, cli, "-h", host, "ping")
		if err != nil && out == "" {
			t.Error(err)
		}
		return strings.TrimSpace(out)
	}
	e2e.Eventually(t, "the server answers its own machine", func() error {
		if got := in(server, "127.0.0.1"); got != "PONG" {
			return fmt.Errorf("%q", got)
		}
		return nil
	})
	// Avoid redis-cli, whose request would reset the connection before the reply is read.
	got, err := e2e.RunTool("", "ip", "netns", "exec", client, "/bin/bash", "-c", "cat </dev/tcp/"+m.Host(0)+"/6379")
	if want := "-DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the default user."; err != nil || !strings.HasPrefix(got, want) {
		t.Errorf("from another machine: %q, %v", got, err)
	}
}
