package cluster

import (
	"context"
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
)

var rounds = flag.Int("e2e.rounds", 2, "how often the tests of interruptions repeat each fault, to measure it")

// TestFailoverTime measures how long the slots of a killed leader are unavailable for writes. It is
// not parallel, so that other tests do not distort the result.
func TestFailoverTime(t *testing.T) {
	c := e2e.StartCluster(t)
	var took []time.Duration
	n := min(*rounds, e2e.Scaled(*rounds, 1))
	for round := range n {
		own := e2e.Shards(t, c)
		victim := own[round%c.Len()]
		l := e2e.StartLoad(t, c.Addrs(), 4, "failover", func(w, i int) string {
			return victim.Key("failover", (round*10+w)*1_000_000+i)
		})
		l.Wait(50)
		e2e.Must(t, c.Kill(victim.Node))
		took = append(took, l.FirstAfter(time.Now()))
		l.Wait(50)
		l.Finish()
		e2e.Must(t, c.Restart(victim.Node))
		e2e.Must(t, c.WaitReady(context.Background()))
	}
	slices.Sort(took)
	t.Logf("kill -9 of a leader to the first write acknowledged on its slots: median %v, max %v, all %v",
		took[len(took)/2], took[len(took)-1], took)
	// The election timeout is 300 ms. Allow ten times a normal election for a busy machine.
	if m := took[len(took)-1]; m > 6*time.Second {
		flaky.Errorf(t, "a failover took %v", m)
	}
}

// TestHandOverTime measures how long the graceful shutdown of a leader blocks writes to its slots.
// No write may have an uncertain outcome.
func TestHandOverTime(t *testing.T) {
	c := e2e.StartCluster(t)
	var gaps []time.Duration
	n := min(*rounds, e2e.Scaled(*rounds, 1))
	for round := range n {
		own := e2e.Shards(t, c)
		victim := own[round%c.Len()]
		l := e2e.StartLoad(t, c.Addrs(), 4, "handover", func(w, i int) string {
			return victim.Key("handover", (round*10+w)*1_000_000+i)
		})
		l.Wait(50)
		from := time.Now()
		e2e.Must(t, c.Terminate(victim.Node))
		exited := time.Since(from)
		l.Wait(50)
		gap := l.LongestGap(from, time.Now())
		l.Finish()
		if len(l.Unknown) > 0 {
			t.Errorf("a planned stop left writes uncertain: %v", l.Unknown)
		}
		if code := c.Node(victim.Node).ExitCode(); code != 0 {
			t.Errorf("exit status %d after SIGTERM", code)
		}
		gaps = append(gaps, gap)
		t.Logf("SIGTERM: longest interruption %v, exit after %v", gap, exited)
		e2e.Must(t, c.Restart(victim.Node))
		e2e.Must(t, c.WaitReady(context.Background()))
		if again := e2e.Shards(t, c); again[victim.Node] != victim {
			t.Errorf("leadership did not return: %v, was %v", again[victim.Node], victim)
		}
	}
	slices.Sort(gaps)
	t.Logf("SIGTERM of a leader, longest time without an acknowledged write on its slots: median %v, max %v, all %v",
		gaps[len(gaps)/2], gaps[len(gaps)-1], gaps)
	if m := gaps[len(gaps)-1]; m > 4*time.Second {
		flaky.Errorf(t, "a planned stop interrupted writes for %v", m)
	}
}
