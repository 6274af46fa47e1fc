package plain

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// This is the replication exercise of the Redis course: a primary and its replica, with both
// configuration files in one directory. $PRIMARY and $REPLICA stand for the ports 6379 and 6380.

const (
	coursePrimary = "port $PRIMARY\nrequirepass a_strong_password\nappendonly yes\nappendfilename \"primary.aof\"\n"
	courseReplica = "port $REPLICA\nreplicaof 127.0.0.1 $PRIMARY\nmasterauth a_strong_password\nrequirepass a_strong_password\n"
)

// replicaExercise runs shell commands in the directory of both servers.
type replicaExercise struct {
	t    *testing.T
	dir  string
	fill func(string) string
}

func startExercise(t *testing.T) (x replicaExercise, start func(file string) *harness.Process) {
	t.Helper()
	e2e.Tool(t, "redis-cli")
	ports, err := harness.FreePorts(2, 0)
	e2e.Must(t, err)
	x = replicaExercise{t: t, dir: t.TempDir(),
		fill: strings.NewReplacer("$PRIMARY", strconv.Itoa(ports[0]), "$REPLICA", strconv.Itoa(ports[1])).Replace}
	for name, text := range map[string]string{"primary.conf": coursePrimary, "replica.conf": courseReplica} {
		e2e.Must(t, os.WriteFile(filepath.Join(x.dir, name), []byte(x.fill(text)), 0o600))
	}
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	return x, func(file string) *harness.Process {
		p := harness.NewProcess(strings.Trim(file, "./conf"), x.dir, binary, file, "--quorate-metrics-port", "0")
		e2e.Must(t, p.Start())
		t.Cleanup(func() { _ = p.Kill() })
		return p
	}
}

// run runs a shell command with the course's password, and returns its output.
func (x replicaExercise) run(line string) string {
	x.t.Helper()
	cmd := exec.Command("/bin/bash", "-c", x.fill(line))
	cmd.Dir, cmd.Env = x.dir, append(os.Environ(), "REDISCLI_AUTH=a_strong_password")
	out, _ := cmd.CombinedOutput() // The output includes any error.
	return strings.TrimSpace(strings.ReplaceAll(string(out), "\r", ""))
}

// prints repeats a shell command until it prints the expected output.
func (x replicaExercise) prints(line, want string) {
	x.t.Helper()
	e2e.Eventually(x.t, line, func() error {
		if got := x.run(line); got != x.fill(want) {
			return fmt.Errorf("%s\n prints %q\n   want %q", x.fill(line), got, x.fill(want))
		}
		return nil
	})
}

// TestCourseReplica runs steps H1 to H10 verbatim.
func TestCourseReplica(t *testing.T) {
	t.Parallel()
	x, start := startExercise(t)
	primary := start("./primary.conf")
	// The server that starts first gets the directory quorate-data.
	x.prints("redis-cli -p $PRIMARY ping", "PONG")
	replica := start("./replica.conf")
	field := func(port, name string) string {
		return "redis-cli -p " + port + " info replication | tr -d '\\r' | grep ^" + name + ":"
	}
	x.prints(field("$REPLICA", "master_link_status"), "master_link_status:up") // H1 H7 H8
	x.prints(field("$PRIMARY", "connected_slaves"), "connected_slaves:1")
	x.prints(`printf 'auth a_strong_password\nget a\n' | env -u REDISCLI_AUTH redis-cli -p $REPLICA`, "OK") // H9
	x.prints("redis-cli -p $REPLICA config get replicaof", "replicaof\n127.0.0.1 $PRIMARY")

	// H10: run MONITOR on the replica and SET on the primary.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	tab := exec.CommandContext(ctx, "redis-cli", "-p", x.fill("$REPLICA"), "monitor")
	tab.Env = append(os.Environ(), "REDISCLI_AUTH=a_strong_password")
	shown, err := os.Create(filepath.Join(x.dir, "monitor.txt"))
	e2e.Must(t, err)
	defer shown.Close()
	tab.Stdout = shown
	e2e.Must(t, tab.Start())
	defer func() {
		cancel()
		_ = tab.Wait() // it was killed
	}()
	x.prints("head -1 monitor.txt", "OK")
	x.prints("redis-cli -p $PRIMARY set foo bar", "OK")
	x.prints(`grep -o '\[0 127.0.0.1:$PRIMARY\].*' monitor.txt | grep -v ping | head -2`, "[0 127.0.0.1:$PRIMARY] \"SELECT\" \"0\"\n[0 127.0.0.1:$PRIMARY] \"set\" \"foo\" \"bar\"")

	x.prints("redis-cli -p $REPLICA get foo", "bar") // H6
	x.prints("redis-cli -p $REPLICA set foo x", "READONLY You can't write against a read only replica.")
	x.prints(`printf 'multi\nset foo x\nexec\n' | redis-cli -p $REPLICA`,
		"OK\nREADONLY You can't write against a read only replica.\n\nEXECABORT Transaction discarded because of previous errors.")
	x.prints(`printf 'set foo bar\nwait 1 5000\nwait 2 100\n' | redis-cli -p $PRIMARY`, "OK\n1\n1") // H4
	offset := strings.TrimPrefix(x.run(field("$PRIMARY", "master_repl_offset")), "master_repl_offset:")
	x.prints(field("$REPLICA", "slave_repl_offset"), "slave_repl_offset:"+offset)

	// The primary is killed and restarted. Each server finds its own data.
	e2e.Must(t, primary.Kill())
	x.prints(field("$REPLICA", "master_link_status"), "master_link_status:down")
	x.prints("redis-cli -p $REPLICA get foo", "bar")
	e2e.Must(t, primary.Start())
	x.prints("redis-cli -p $PRIMARY set foo again", "OK")
	x.prints("redis-cli -p $REPLICA get foo", "again")
	x.prints("ls -d quorate-data*", "quorate-data\nquorate-data-$REPLICA")

	x.prints("redis-cli -p $REPLICA replicaof no one", "OK") // H3
	x.prints("redis-cli -p $REPLICA get foo", "again")
	x.prints("redis-cli -p $REPLICA set foo mine", "OK")
	e2e.Must(t, replica.Stop(e2e.Timeout))
}

// TestCourseReplicaFirst starts the replica before its primary.
func TestCourseReplicaFirst(t *testing.T) {
	t.Parallel()
	x, start := startExercise(t)
	start("./replica.conf")
	x.prints("redis-cli -p $REPLICA ping", "PONG")
	start("./primary.conf")
	x.prints("redis-cli -p $PRIMARY set foo bar", "OK")
	x.prints("redis-cli -p $REPLICA get foo", "bar")
	x.prints("ls -d quorate-data*", "quorate-data\nquorate-data-$PRIMARY")
}
