package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
)

// Clients that find their server through Sentinel are given the ports of three plain nodes' pages. Each writes while the
// node that it was sent to is killed, goes on, and finds every acknowledged write.

// sentinels are the nodes as such a client sees them.
type sentinels struct {
	*harness.Cluster
	addrs []string
}

func startSentinels(t *testing.T) sentinels {
	t.Helper()
	base, err := harness.PagesBase(3)
	flaky.Must(t, err)
	s := sentinels{Cluster: harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, PortBase: base, Args: harness.PagesArg})}
	for i := range s.Len() {
		s.addrs = append(s.addrs, s.PagesAddr(i))
	}
	return s
}

// killMaster kills the node that a client finds under a name, once the client writes, and waits until it goes on.
func (s sentinels) killMaster(t *testing.T, name string, st stage, over <-chan struct{}) {
	t.Helper()
	if err := st.await("writing", startLimit, over); err != nil {
		t.Error(err)
		return
	}
	c := redis.NewSentinelClient(&redis.Options{Addr: s.addrs[0]})
	defer c.Close()
	at, err := c.GetMasterAddrByName(t.Context(), name).Result()
	if err != nil {
		t.Error(err)
		return
	}
	i := s.Index(strings.Join(at, ":"))
	if i < 0 {
		t.Errorf("the master %q is none of the nodes", at)
		return
	}
	began := time.Now()
	if err := errors.Join(s.Kill(i), st.announce("killed"), st.await("resumed", failoverLimit, over)); err != nil {
		t.Error(err)
	}
	t.Logf("killed %s; fifty writes in a row after %v", s.Addr(i), time.Since(began).Round(10*time.Millisecond))
}

// runSentinelScript runs a client program, which gets the nodes' addresses, the service's name and the stage.
func runSentinelScript(t *testing.T, dir, name string, program ...string) {
	t.Helper()
	s, st := startSentinels(t), stage{t.TempDir()}
	ctx, cancel := context.WithTimeout(t.Context(), startLimit+failoverLimit+finishLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, program[0], append(program[1:], strings.Join(s.addrs, ","), name, st.dir)...)
	var out strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	over := make(chan struct{})
	var exit error
	// Ends with the program, at the latest when ctx does; waited for below.
	go func() {
		exit = cmd.Wait()
		close(over)
	}()
	s.killMaster(t, name, st, over)
	if err := st.announce("stop"); err != nil {
		t.Error(err)
		cancel()
	}
	<-over
	t.Logf("%s", strings.TrimSpace(out.String()))
	if exit != nil {
		t.Errorf("%s: %v", program[0], exit)
	}
}

func TestSentinelRedisPy(t *testing.T) {
	long(t)
	for _, python := range []string{"/usr/bin/python3", "python3"} {
		if exec.Command(python, "-c", "import redis.sentinel").Run() == nil {
			runSentinelScript(t, ".", "mymaster", python, script(t, "sentinel.py"))
			return
		}
	}
	t.Skip("no Python with redis-py (Debian: python3-redis)")
}

func TestSentinelIORedis(t *testing.T) {
	long(t)
	dir, err := nodeLibraries(t)
	if err != nil {
		t.Skip(err)
	}
	runSentinelScript(t, dir, "orders", "node", script(t, "sentinel.mjs"))
}

func TestSentinelGoRedis(t *testing.T) {
	s, st := startSentinels(t), stage{t.TempDir()}
	ctx, cancel := context.WithTimeout(t.Context(), startLimit+failoverLimit+finishLimit)
	defer cancel()
	c := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "orders", SentinelAddrs: s.addrs, DialTimeout: 3 * time.Second, ReadTimeout: 3 * time.Second})
	defer c.Close()
	over := make(chan struct{})
	acked, failed := 0, 0
	// Ends when asked to stop, or with ctx; waited for below.
	go func() {
		defer close(over)
		acked, failed = writeUntilStopped(ctx, c, st)
	}()
	s.killMaster(t, "orders", st, over)
	if err := st.announce("stop"); err != nil {
		t.Error(err)
		cancel()
	}
	<-over
	t.Logf("go-redis %s: acknowledged %d, failed attempts %d", redis.Version(), acked, failed)
	lost := 0
	for k := range acked {
		got, err := again(ctx, func() (string, error) { return c.Get(ctx, fmt.Sprint("w:", k)).Result() })
		if err != nil || got != fmt.Sprint(k) {
			if lost++; lost <= 5 {
				t.Errorf("w:%d: %q, %v", k, got, err)
			}
		}
	}
	reader := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "orders", SentinelAddrs: s.addrs, ReplicaOnly: true})
	defer reader.Close()
	if got, err := reader.Get(ctx, "w:0").Result(); got != "0" {
		t.Errorf("a client that reads from replicas gets %q, %v", got, err)
	}
}

// writeUntilStopped writes the keys w:0 and so on, each until it is acknowledged.
func writeUntilStopped(ctx context.Context, c *redis.Client, st stage) (acked, failed int) {
	happened := func(event string) bool {
		_, err := os.Stat(st.path(event))
		return err == nil
	}
	for inARow := 0; !happened("stop") && ctx.Err() == nil; {
		if c.Set(ctx, fmt.Sprint("w:", acked), acked, 0).Err() != nil {
			failed, inARow = failed+1, 0
			retry.Sleep(ctx, 20*time.Millisecond)
			continue
		}
		if acked++; acked == 200 {
			_ = st.announce("writing") // without it the test fails
		}
		if inARow++; !happened("killed") {
			inARow = 0
		}
		if inARow == 50 {
			_ = st.announce("resumed")
		}
	}
	return acked, failed
}
