package clients

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
)

// library is a program that writes and reads through a client library until it is asked to stop, and fails for any error.
type library struct {
	name  string
	dir   string   // where it runs
	args  []string // before the mode
	plain bool     // not for clusters
	moves bool     // in plain mode it bears that its own node is restarted
}

// libraries returns those that this machine has, or can install.
func libraries(t *testing.T) (all []library) {
	t.Helper()
	for _, python := range []string{"/usr/bin/python3", "python3"} {
		version, err := exec.Command(python, "-c", "import redis.cluster; print(redis.__version__)").Output()
		if err == nil {
			// Up to 4.3 its cluster client fails when a node refuses connections: "cannot pickle '_thread.lock' object".
			old := strings.HasPrefix(string(version), "4.") && string(version) < "4.4"
			all = append(all, library{"redis-py", ".", []string{python, script(t, "restart.py")}, old, false})
			break
		}
	}
	dir, err := nodeLibraries(t)
	if err != nil {
		t.Logf("without ioredis and node-redis: %v", err)
		return all
	}
	for _, name := range []string{"ioredis", "redis"} {
		all = append(all, library{name, dir, []string{"node", script(t, "restart.mjs"), name}, false, true})
	}
	return all
}

// TestRollingRestartLibraries restarts all nodes by SIGTERM while libraries of other languages work with their default
// settings: none sees an error. In plain mode ioredis and node-redis are clients of a node that is restarted, and are sent
// to another one (CLIENT MAINT_NOTIFICATIONS). redis-py's node goes on. With replicas each master
// is replaced by its own, and leads again when it is back.
func TestRollingRestartLibraries(t *testing.T) {
	long(t)
	all := libraries(t)
	if len(all) == 0 {
		t.Skip("no library here")
	}
	for _, test := range []struct {
		name, mode     string
		kind           harness.Kind
		nodes, masters int
	}{
		{"cluster", "cluster", harness.Quorate{Cluster: true}, 3, 3},
		{"replicas", "cluster", harness.Created{Replicas: 1}, 6, 3},
		{"plain", "plain", harness.Quorate{Plain: true}, 3, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := harness.New(t, harness.Options{Kind: test.kind, Nodes: test.nodes, Args: sendMoving})
			settled := func() error {
				if test.masters == 0 {
					return c.WaitReady(t.Context())
				}
				return errors.Join(c.WaitReady(t.Context()), c.WaitLeaders(t.Context(), c.Addrs()[:test.masters]...))
			}
			if err := settled(); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			var stages []stage
			var programs sync.WaitGroup
			for i, l := range all {
				if l.plain && test.masters > 0 {
					t.Logf("%s is too old for clusters", l.name)
					continue
				}
				st := stage{t.TempDir()}
				stages = append(stages, st)
				addr := c.Addr(0)
				if l.moves {
					addr = c.Addr(1)
				}
				args := append(l.args[1:len(l.args):len(l.args)], test.mode, addr, fmt.Sprint("library", i), st.dir)
				cmd := exec.CommandContext(ctx, l.args[0], args...)
				cmd.Dir = l.dir
				programs.Go(func() { // ends with the program, at the latest when ctx does; waited for below
					out, err := cmd.CombinedOutput()
					t.Logf("%s", strings.TrimSpace(string(out)))
					if err != nil {
						t.Errorf("%s: %v", l.name, err)
					}
				})
			}
			for _, st := range stages {
				if err := st.await("writing", startLimit, nil); err != nil {
					t.Error(err)
				}
			}
			for i := range c.Len() {
				if i == 0 && test.masters == 0 {
					continue
				}
				if err := errors.Join(c.Terminate(i), c.Restart(i), settled()); err != nil {
					t.Error(err)
				}
			}
			for _, st := range stages {
				if err := st.announce("stop"); err != nil {
					t.Error(err)
					cancel()
				}
			}
			programs.Wait()
		})
	}
}
