package cluster

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// brake pauses the servers for most of the time until release is called. This simulates a busy
// machine or a CPU limit.
func brake(t *testing.T, x *clusterExercise, runs, rests time.Duration) (release func()) {
	stop, done := make(chan struct{}), make(chan struct{})
	signal := func(sig syscall.Signal) {
		for _, p := range x.nodes {
			if err := p.Signal(sig); err != nil {
				t.Errorf("%s: %v", p.Name(), err)
			}
		}
	}
	go func() { // ends with release, which waits
		defer close(done)
		for {
			signal(syscall.SIGSTOP)
			time.Sleep(rests)
			signal(syscall.SIGCONT)
			select {
			case <-stop:
				return
			case <-time.After(runs):
			}
		}
	}()
	return func() {
		close(stop)
		<-done
	}
}

// covered waits until redis-cli finds that all nodes agree and that all slots are served.
func covered(x *clusterExercise) {
	x.t.Helper()
	e2e.Eventually(x.t, "all nodes agree that all slots are served", func() error { // leaders may change on a busy machine
		if out, err := e2e.RunTool("", "redis-cli", "--cluster", "check", x.fill("127.0.0.1:$0")); err != nil {
			return errors.New(out)
		}
		return nil
	})
}

// TestCourseClusterSlow creates a cluster while the servers run only a tenth of the time. If a
// command timed out, redis-cli would stop halfway and leave slots unassigned.
func TestCourseClusterSlow(t *testing.T) {
	t.Parallel()
	x := startClusterExercise(t, 3, courseNode)
	defer brake(t, x, 10*time.Millisecond, 90*time.Millisecond)()
	x.run("redis-cli --cluster create 127.0.0.1:$0 127.0.0.1:$1 127.0.0.1:$2 --cluster-yes")
	covered(x)
}

// TestMeetStopped checks that CLUSTER MEET returns OK while the other node is paused, as in Redis.
// The nodes form one cluster when it resumes, and each keeps its slots.
func TestMeetStopped(t *testing.T) {
	t.Parallel()
	x := startClusterExercise(t, 2, courseNode)
	x.prints("redis-cli -p $0 cluster addslotsrange 0 8000", "OK")
	x.prints("redis-cli -p $1 cluster addslotsrange 8001 16383", "OK")
	e2e.Must(t, x.nodes[0].Signal(syscall.SIGSTOP))
	out := x.run("redis-cli -p $1 cluster meet 127.0.0.1 $0")
	e2e.Must(t, x.nodes[0].Signal(syscall.SIGCONT))
	if strings.TrimSpace(out) != "OK" {
		t.Errorf("CLUSTER MEET: %s", out)
	}
	e2e.Eventually(t, "they are one cluster", func() error {
		if out := e2e.AwaitText(t, harness.Addr(x.ports[0]), "CLUSTER", "INFO"); !strings.Contains(out, "cluster_known_nodes:2") {
			return errors.New(out)
		}
		return nil
	})
	covered(x)
	// A replica may lead briefly.
	e2e.Eventually(t, "each serves the slots that it was given", func() error {
		if n := x.served(0); n != 8001 {
			return fmt.Errorf("the first node serves %d slots", n)
		}
		return nil
	})
}
