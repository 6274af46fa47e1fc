package demo

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorate/quorate/internal/retry"
)

// This file controls the three local server processes of "quorate demo", which kills and restarts
// the primary under load to show that a failover loses no acknowledged write.

// The roles of a node, as the display shows them.
const (
	rolePrimary  = "primary"
	roleReplica  = "replica"
	roleStarting = "starting"
	roleKilled   = "killed"
)

// requestTimeout limits one request to a node.
const requestTimeout = 5 * time.Second

// A nodeError is a failure together with the log lines that may explain it. They are not part of
// the message, because the program shortens long error messages.
type nodeError struct {
	error
	log string
}

// node is one server process. Only the goroutine that runs the demo uses it.
type node struct {
	number    int
	addr, dir string
	program   string
	args      []string

	cmd    *exec.Cmd     // nil unless the node should be running
	exited chan struct{} // closed when cmd has exited

	role     string
	complete bool // the node reports that any one node may be stopped
}

func (n *node) String() string { return "node " + strconv.Itoa(n.number) }

func (n *node) logPath() string { return filepath.Join(n.dir, "quorate.log") }

// start starts the process, with the data of its previous run if there was one.
func (n *node) start() error {
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return fmt.Errorf("cannot start %s: %w", n, err)
	}
	log, err := os.OpenFile(n.logPath(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("cannot start %s: %w", n, err)
	}
	defer log.Close()
	cmd := &exec.Cmd{
		// The program acts as a client if it is called under a name such as redis-cli.
		Path: n.program, Args: append([]string{"quorate"}, n.args...),
		// Nothing is inherited, because QUORATE_* and systemd's variables change a server's behavior.
		Env: []string{"TMPDIR=" + n.dir},
		Dir: n.dir, Stdout: log, Stderr: log, SysProcAttr: childAttributes(),
	}
	started, exited := make(chan error), make(chan struct{})
	go func() {
		// Linux sends the parent-death signal when the thread that started the child exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(exited)
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // poll reports an unexpected exit from cmd.ProcessState.
		}
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("cannot start %s: %w", n, err)
	}
	n.cmd, n.exited, n.role = cmd, exited, roleStarting
	return nil
}

// signalKill sends SIGKILL to the running process.
func (n *node) signalKill() {
	_ = n.cmd.Process.Kill() // It fails only if the process has already exited.
}

// kill kills the process, if there is one, and waits until it has exited.
func (n *node) kill() {
	if n.cmd == nil {
		return
	}
	n.signalKill()
	<-n.exited
	n.cmd, n.role, n.complete = nil, roleKilled, false
}

// poll refreshes the node's role. It fails only if the process has exited unexpectedly.
func (n *node) poll(ctx context.Context) error {
	if n.cmd == nil {
		return nil
	}
	select {
	case <-n.exited:
		return nodeError{fmt.Errorf("%s exited unexpectedly (%v)", n, n.cmd.ProcessState), n.lastLogLines()}
	default:
	}
	client, release := connect(ctx, n.addr)
	defer release()
	info := client.InfoMap(ctx, "server", "replication", "quorate")
	n.role, n.complete = roleStarting, false
	// The process ID guards against another server that has taken the port in the meantime.
	if info.Err() != nil || info.Item("Server", "process_id") != strconv.Itoa(n.cmd.Process.Pid) {
		return nil
	}
	switch info.Item("Replication", "quorate_role") {
	case "leader":
		n.role = rolePrimary
	case "follower":
		n.role = roleReplica
	}
	n.complete = info.Item("Quorate", "cluster_complete") == "yes"
	return nil
}

// read is the node's reader. It retries after errors, which is always safe for a read.
func (n *node) read(ctx context.Context, keys []string) ([]any, error) {
	client, release := connect(ctx, n.addr)
	defer release()
	deadline := time.Now().Add(stepTimeout)
	for {
		values, err := client.MGet(ctx, keys...).Result()
		if err == nil {
			return values, nil
		}
		if time.Now().After(deadline) || !retry.Sleep(ctx, refreshInterval) {
			return nil, nodeError{fmt.Errorf("cannot read from %s: %w", n, err), n.lastLogLines()}
		}
	}
}

// lastLogLines returns the end of the node's log, with a heading.
func (n *node) lastLogLines() string {
	const count = 10
	text, err := os.ReadFile(n.logPath())
	if err != nil || len(text) == 0 {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	lines = lines[max(0, len(lines)-count):]
	return fmt.Sprintf("\nLast log lines of %s:\n  %s\n", n, strings.Join(lines, "\n  "))
}

// disableClientLog keeps go-redis from logging every refused connection to standard error.
var disableClientLog = sync.OnceFunc(logging.Disable)

// connect returns a client that never repeats a command, so that each reply belongs to exactly one
// attempt. The client is closed by release, or when ctx ends, which interrupts a pending request.
func connect(ctx context.Context, addr string) (client *redis.Client, release func()) {
	disableClientLog()
	client = redis.NewClient(&redis.Options{
		Addr: addr, Protocol: 2, PoolSize: 1, MaxRetries: -1, DialerRetries: 1,
		DialerRetryTimeout: time.Millisecond, DialTimeout: requestTimeout,
		ReadTimeout: requestTimeout, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	closeClient := func() { _ = client.Close() } // Nothing is buffered, and a second call is harmless.
	stop := context.AfterFunc(ctx, closeClient)
	return client, func() {
		stop()
		closeClient()
	}
}
