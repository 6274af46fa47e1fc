package restoretest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/report"
	"github.com/quorate/quorate/internal/retry"
)

// A restore test proves that a database's backups work. It restores them into a scratch server,
// which is a temporary, empty Quorate process, so that the live database is not touched.
//
// The scratch server has no TCP port. It listens on a Unix socket in a directory that only the
// manager's user can enter. It is in the job's process group and is killed when its parent dies.

const (
	socketName = "socket"
	// socketPath reaches it from a child's working directory. The full path in a job's directory
	// can exceed the 108 bytes that a socket address allows.
	socketPath   = "/proc/self/cwd/" + socketName
	startsWithin = time.Minute
)

// restore restores a source into a new scratch server and compares every key. It returns the result
// of the command, or a notRestored error if a limit stopped it.
func (t *test) restore(ctx context.Context, source []string) (report.Result, error) {
	dir, err := os.MkdirTemp("", "scratch-")
	if err != nil {
		return report.Result{}, err
	}
	defer os.RemoveAll(dir) // the job's TMPDIR is deleted in any case
	limits, memory, err := newLimits(t.Grant, dir)
	if err != nil {
		return report.Result{}, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop(nil)
	prepare := func(args ...string) *child {
		c := t.tool(ctx, args...)
		c.Dir, c.Env = dir, append(c.Env, "TMPDIR="+dir)
		return c
	}
	// As for a database, half of the memory is for data and the rest for the process.
	server := prepare("--port", "0", "--quorate-metrics-port", "0", "--unixsocket", socketPath, "--unixsocketperm", "700", "--dir", dir,
		"--save", "", "--appendfsync", "no", "--loglevel", "warning", "--maxmemory", strconv.FormatInt(memory/2, 10), "--maxmemory-policy", "noeviction")
	// Its warnings would read as if they concerned the database, so they appear only if it fails.
	server.Stdout, server.Stderr = &server.last, &server.last
	if err := server.Start(); err != nil {
		return report.Result{}, err
	}
	running.Go(func() { // ends with the server, which stop kills
		err := server.wait()
		if ctx.Err() == nil {
			fmt.Fprintf(t.log, "%s\n", server.last.tail)
		}
		stop(fmt.Errorf("the scratch server stopped: %w", cmp.Or(err, errors.New("no error"))))
	})
	if err := awaitFile(ctx, filepath.Join(dir, socketName)); err != nil {
		return report.Result{}, err
	}
	client := prepare(append([]string{"restore", "-s", socketPath, "--verify"}, source...)...)
	if err := client.Start(); err != nil {
		return report.Result{}, err
	}
	running.Go(func() { stop(limits.watch(ctx, server.Process.Pid, client.Process.Pid)) }) // ends with ctx
	result, err := t.awaitTool(client)
	switch {
	case err == nil:
		return *result, nil
	case ctx.Err() != nil:
		return report.Result{}, context.Cause(ctx)
	case result.Reason == "out-of-memory", strings.HasPrefix(result.Reason, "file-larger-than-mem-limit"):
		return report.Result{}, shortOfMemory(memory)
	}
	return report.Result{}, err
}

// awaitFile waits until the scratch server has created its socket.
func awaitFile(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startsWithin, fmt.Errorf("the scratch server did not start within %s", startsWithin))
	defer cancel()
	for {
		if _, err := os.Stat(path); err == nil {
			return nil
		}
		if !retry.Sleep(ctx, checkEvery) {
			return context.Cause(ctx)
		}
	}
}
