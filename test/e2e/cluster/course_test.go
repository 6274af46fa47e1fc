package cluster

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// This is the cluster exercise of the Redis course. Each server has a directory with a redis.conf,
// and redis-cli --cluster does the rest. $0 to $7 stand for the course's ports 7000 to 7007.

const courseNode = "port $PORT\ncluster-enabled yes\ncluster-config-file nodes.conf\ncluster-node-timeout 5000\nappendonly yes\n"

// clusterExercise runs commands in the parent of the servers' directories.
type clusterExercise struct {
	t     *testing.T
	dir   string
	ports []int
	args  []string // passed to every redis-cli
	nodes []*harness.Process
}

// startClusterExercise starts the servers as the course does: cd 7000; redis-server ./redis.conf.
func startClusterExercise(t *testing.T, servers int, conf string, args ...string) *clusterExercise {
	t.Helper()
	e2e.Tool(t, "redis-cli")
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(servers, 0)
	e2e.Must(t, err)
	x := &clusterExercise{t: t, dir: t.TempDir(), ports: ports, args: args}
	for _, port := range ports {
		name := strconv.Itoa(port)
		dir := filepath.Join(x.dir, name)
		e2e.Must(t, os.Mkdir(dir, 0o700))
		e2e.Must(t, os.WriteFile(filepath.Join(dir, "redis.conf"), []byte(strings.ReplaceAll(conf, "$PORT", name)), 0o600))
		p := harness.NewProcess(name, dir, binary, "./redis.conf")
		e2e.Must(t, p.Start())
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("%s:\n%s", name, p.LogTail(15))
			}
			_ = p.Kill()
		})
		x.nodes = append(x.nodes, p)
	}
	for i := range ports {
		x.prints(fmt.Sprintf("redis-cli -p $%d ping", i), "PONG")
	}
	return x
}

func (x *clusterExercise) fill(line string) string {
	for i, port := range x.ports {
		line = strings.ReplaceAll(line, "$"+strconv.Itoa(i), strconv.Itoa(port))
	}
	return line
}

// answer is the input for one prompt of redis-cli.
type answer struct{ question, text string }

// begin starts a redis-cli command line. It sends each answer only after its prompt, because
// redis-cli consumes each with a single read.
func (x *clusterExercise) begin(ctx context.Context, line string, answers ...answer) (cmd *exec.Cmd, output func() string, end func() error) {
	x.t.Helper()
	words := strings.Fields(x.fill(line))
	cmd = exec.CommandContext(ctx, words[0], append(x.args, words[1:]...)...)
	cmd.Dir = x.dir
	in, err := cmd.StdinPipe()
	e2e.Must(x.t, err)
	out, err := cmd.StdoutPipe()
	e2e.Must(x.t, err)
	cmd.Stderr = cmd.Stdout
	e2e.Must(x.t, cmd.Start())
	var mu sync.Mutex
	var all strings.Builder
	output = func() string {
		mu.Lock()
		defer mu.Unlock()
		return all.String()
	}
	done := make(chan struct{})
	go func() { // ends with the output of the command
		defer close(done)
		buf, seen := make([]byte, 1<<16), 0
		for {
			n, err := out.Read(buf)
			mu.Lock()
			all.Write(buf[:n])
			text := all.String()
			mu.Unlock()
			for len(answers) > 0 {
				at := strings.Index(text[seen:], answers[0].question)
				if at < 0 {
					break
				}
				seen += at + len(answers[0].question)
				// If redis-cli has exited, its output shows why.
				_, _ = io.WriteString(in, answers[0].text+"\n")
				answers = answers[1:]
			}
			if err != nil {
				return
			}
		}
	}()
	return cmd, output, func() error {
		<-done
		return cmd.Wait()
	}
}

// run is like begin, but waits for the command, which must succeed.
func (x *clusterExercise) run(line string, answers ...answer) string {
	x.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	began := time.Now()
	_, output, end := x.begin(ctx, line, answers...)
	go func() { // ends with ctx
		defer cancel()
		awaitSilence(ctx, output)
	}()
	if err := end(); err != nil {
		text := output()
		x.t.Fatalf("%s: %v\n%s", x.fill(line), err, text[max(0, len(text)-3000):])
	}
	x.t.Logf("%v %s", time.Since(began).Round(time.Millisecond), line)
	return output()
}

// awaitSilence returns when ctx ends, or when output has shown no progress for the usual timeout.
// redis-cli moves thousands of slots one by one, so its total time depends on the load of the
// machine. For each slot, reshard prints a line and rebalance a "#". Dots mean only that it is
// waiting.
func awaitSilence(ctx context.Context, output func() string) {
	for steps := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(e2e.Timeout):
		}
		before, text := steps, output()
		if steps = strings.Count(text, "\n") + strings.Count(text, "#"); steps == before {
			return
		}
	}
}

// says is like run, and checks that the output contains want.
func (x *clusterExercise) says(want, line string, answers ...answer) {
	x.t.Helper()
	if out := x.run(line, answers...); !strings.Contains(out, x.fill(want)) {
		x.t.Fatalf("%s doesn't say %q:\n%s", line, want, out[max(0, len(out)-3000):])
	}
}

// prints repeats a command line until it prints want.
func (x *clusterExercise) prints(line, want string) {
	x.t.Helper()
	e2e.Eventually(x.t, line, func() error {
		words := strings.Fields(x.fill(line))
		// The output includes any error.
		out, _ := e2e.RunTool("", words[0], append(x.args, words[1:]...)...)
		if got := strings.TrimSpace(out); got != x.fill(want) {
			return fmt.Errorf("%q", got)
		}
		return nil
	})
}

// id returns the ID of a node.
func (x *clusterExercise) id(node int) string {
	x.t.Helper()
	return strings.TrimSpace(x.run(fmt.Sprintf("redis-cli -p $%d cluster myid", node)))
}

// served returns a node's number of slots according to redis-cli --cluster info.
func (x *clusterExercise) served(node int) int {
	x.t.Helper()
	for line := range strings.Lines(x.run("redis-cli --cluster info 127.0.0.1:$0")) {
		// Other lines name the node too, for example if it replies with an error while it joins.
		if _, rest, ok := strings.Cut(line, "| "); ok && strings.Contains(line, x.fill(fmt.Sprintf(":$%d ", node))) {
			number, _, _ := strings.Cut(rest, " ")
			n, err := strconv.Atoi(number)
			e2e.Must(x.t, err)
			return n
		}
	}
	return 0
}

// check verifies that redis-cli --cluster check succeeds and counts the given number of keys.
func (x *clusterExercise) check(keys int) {
	x.t.Helper()
	x.says(fmt.Sprintf("[OK] %d keys in ", keys), "redis-cli --cluster check 127.0.0.1:$0")
}

// write writes keys k:0 to k:n-1, each to its node.
func (x *clusterExercise) write(n int) {
	x.t.Helper()
	for _, port := range x.ports[:3] {
		var all strings.Builder
		for i := range n {
			fmt.Fprintf(&all, "SET k:%d %d\n", i, i)
		}
		// Keys of other nodes cause errors.
		_, _ = e2e.RunTool(all.String(), "redis-cli", append(x.args, "-p", strconv.Itoa(port), "--pipe")...)
	}
}

// all is the command that creates a cluster from the first six servers.
const all = "redis-cli --cluster create 127.0.0.1:$0 127.0.0.1:$1 127.0.0.1:$2 127.0.0.1:$3 127.0.0.1:$4 127.0.0.1:$5 --cluster-replicas 1"

var yes = answer{"(type 'yes' to accept): ", "yes"}

// TestCourseCluster runs steps C1 to C11 verbatim, followed by common maintenance commands. Each
// must succeed.
func TestCourseCluster(t *testing.T) {
	t.Parallel()
	x := startClusterExercise(t, 8, courseNode)
	x.says("[OK] All 16384 slots covered.", all, yes) // C4
	x.prints("redis-cli -p $0 cluster keyslot foo", "12182")
	x.says("[OK] New node added correctly.", "redis-cli --cluster add-node 127.0.0.1:$6 127.0.0.1:$0")
	for line := range strings.Lines(x.run("redis-cli -p $0 cluster nodes")) { // C6
		if f := strings.Fields(line); len(f) < 8 || len(f[0]) != 40 || f[7] != "connected" {
			t.Errorf("cluster nodes: %q", line)
		}
	}
	added := x.id(6)
	x.says("[OK] New node added correctly.", "redis-cli -p $0 --cluster add-node 127.0.0.1:$7 127.0.0.1:$0 --cluster-slave --cluster-master-id "+added)
	if out := x.run("redis-cli -p $0 cluster slots"); strings.Contains(out, x.fill("$6")) || strings.Contains(out, x.fill("$7")) { // C8
		t.Errorf("cluster slots has nodes without slots:\n%s", out)
	}
	const keys = 3000
	x.write(keys)
	x.run("redis-cli -p $0 --cluster reshard 127.0.0.1:$0", // C9
		answer{"How many slots do you want to move (from 1 to 16384)? ", "4096"}, answer{"What is the receiving node ID? ", added},
		answer{"Source node #1: ", "all"}, answer{"Do you want to proceed with the proposed reshard plan (yes/no)? ", "yes"})
	if n := x.served(6); n != 4096 {
		t.Errorf("%d slots have moved, want 4096", n)
	}
	if out := x.run("redis-cli -p $0 cluster slots"); !strings.Contains(out, x.fill("$6")) || !strings.Contains(out, x.fill("$7")) {
		t.Errorf("cluster slots lacks the new nodes:\n%s", out)
	}
	x.check(keys)
	x.prints("redis-cli -p $0 get foo", "MOVED 12182 127.0.0.1:$6") // C10
	x.prints("redis-cli -p $0 -c set foo bar", "OK")                // C11
	x.prints("redis-cli -p $1 -c get foo", "bar")
	x.prints("redis-cli -p $1 -c del foo", "1")

	// Further commands of redis-cli --cluster.
	size := strings.TrimSpace(x.run("redis-cli -p $6 dbsize"))
	e2e.Eventually(t, "a replica has as many keys as its master", func() error {
		if out := x.run("redis-cli --cluster call 127.0.0.1:$0 dbsize"); size == "0" || !strings.Contains(out, x.fill(":$7: ")+size) {
			return fmt.Errorf("%s keys are on the master:\n%s", size, out)
		}
		return nil
	})
	x.says("8 OK, 0 ERR", "redis-cli --cluster set-timeout 127.0.0.1:$0 6000")
	e2e.Must(t, os.Mkdir(filepath.Join(x.dir, "backup"), 0o700))
	x.says("[OK] Backup created", "redis-cli --cluster backup 127.0.0.1:$0 backup")
	x.says("CLUSTER RESET SOFT", "redis-cli --cluster del-node 127.0.0.1:$0 "+x.id(7))
	x.run("redis-cli --cluster rebalance 127.0.0.1:$0 --cluster-weight " + added + "=0")
	x.says("CLUSTER RESET SOFT", "redis-cli --cluster del-node 127.0.0.1:$0 "+added)
	x.check(keys)
	// The reset has made it a new node.
	x.says("[OK] New node added correctly.", "redis-cli --cluster add-node 127.0.0.1:$6 127.0.0.1:$0")
	x.run("redis-cli --cluster rebalance 127.0.0.1:$0 --cluster-use-empty-masters")
	if n := x.served(6); n != 4096 {
		t.Errorf("the node that was used again serves %d slots, want 4096", n)
	}
	x.check(keys)
}

// TestCourseClusterFix uses redis-cli to fix open and unassigned slots, and to import the keys of
// another server.
func TestCourseClusterFix(t *testing.T) {
	t.Parallel()
	x := startClusterExercise(t, 3, courseNode)
	x.run("redis-cli --cluster create 127.0.0.1:$0 127.0.0.1:$1 127.0.0.1:$2 --cluster-yes")
	const keys = 500
	x.write(keys)
	x.prints("redis-cli -p $0 cluster setslot 5 migrating "+x.id(1), "OK")
	x.prints("redis-cli -p $1 cluster setslot 5 importing "+x.id(0), "OK")
	x.prints("redis-cli -p $1 cluster setslot 12000 importing "+x.id(2), "OK")
	x.prints("redis-cli -p $0 cluster delslots 300 301", "OK")
	ctx, cancel := context.WithTimeout(context.Background(), e2e.Timeout)
	defer cancel()
	_, output, end := x.begin(ctx, "redis-cli --cluster check 127.0.0.1:$0")
	if err := end(); err == nil || !strings.Contains(output(), "The following slots are open") || !strings.Contains(output(), "[ERR] Not all 16384 slots are covered") {
		t.Errorf("check: %v\n%s", err, output())
	}
	x.run("redis-cli --cluster fix 127.0.0.1:$0", yes, yes, yes)
	x.check(keys)

	redis := e2e.Tool(t, "redis-server")
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	source := harness.NewProcess("source", t.TempDir(), redis, "--port", strconv.Itoa(ports[0]), "--save", "")
	e2e.Must(t, source.Start())
	t.Cleanup(func() { _ = source.Kill() })
	addr := harness.Addr(ports[0])
	e2e.Eventually(t, "the source answers", func() error { _, err := e2e.Ask(addr, "PING"); return err })
	e2e.Text(t, addr, "MSET", "a", "1", "b", "2", "c", "3")
	x.run("redis-cli --cluster import 127.0.0.1:$0 --cluster-from " + addr + " --cluster-copy")
	x.prints("redis-cli -p $0 -c get c", "3")
	x.check(keys + 3)
}

// TestCourseClusterSecure makes a cluster and moves slots with their keys, with a password and with
// TLS.
func TestCourseClusterSecure(t *testing.T) {
	t.Parallel()
	dir, _ := e2e.CourseCerts(t)
	file := func(name string) string { return filepath.Join(dir, name) }
	for name, how := range map[string]struct {
		conf string
		args []string
	}{
		"password": {courseNode + "requirepass a_strong_password\nmasterauth a_strong_password\n", []string{"--no-auth-warning", "-a", "a_strong_password"}},
		"tls": {strings.Replace(courseNode, "port $PORT", "port 0\ntls-port $PORT", 1) + "tls-cluster yes\ntls-cert-file " + file("server.crt") +
			"\ntls-key-file " + file("server.key") + "\ntls-ca-cert-file " + file("ca.crt") + "\n",
			[]string{"--tls", "--cacert", file("ca.crt"), "--cert", file("client.crt"), "--key", file("client.key")}},
	} {
		t.Run(name, func(t *testing.T) {
			x := startClusterExercise(t, 6, how.conf, how.args...)
			x.says("[OK] All 16384 slots covered.", all, yes)
			const keys = 500
			x.write(keys)
			x.run("redis-cli --cluster reshard 127.0.0.1:$0 --cluster-from " + x.id(0) + " --cluster-to " + x.id(1) + " --cluster-slots 300 --cluster-yes")
			if n := x.served(0); n != 5461-300 {
				t.Errorf("%d slots are left, want %d", n, 5461-300)
			}
			x.check(keys)
		})
	}
}
