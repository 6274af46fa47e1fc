package persistence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/store/fault"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// firstStart starts a wiped node with a fault armed, and writes until the fault triggers or the
// node replies. It reports whether the fault triggered and whether the write was acknowledged.
func firstStart(t *testing.T, c *harness.Cluster, node int, what string) (struck, acked bool) {
	t.Helper()
	c.Node(node).SetEnv("QUORATE_FAULT=" + what)
	e2e.Must(t, c.Restart(node))
	exited := c.Node(node).Exited()
	for deadline := time.Now().Add(e2e.Timeout); ; {
		select {
		case <-exited:
			if tail := c.Node(node).LogTail(10); !strings.Contains(tail, "fault: killed at ") {
				t.Fatalf("%s: the node has ended otherwise:\n%s", what, tail)
			}
			return true, acked
		case <-time.After(20 * time.Millisecond):
		}
		if acked {
			return false, true
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: the node neither ended nor answered within %v:\n%s", what, e2e.Timeout, c.Node(node).LogTail(10))
		}
		if r, err := e2e.Ask(c.Addr(node), "SET", "first", what); err == nil || r.IsError() && strings.HasPrefix(string(r.Str), "MOVED ") {
			acked = err == nil
			if !acked { // The node is serving, but another node owns the slot.
				return false, false
			}
		}
	}
}

// TestKillAtFirstStart kills a node at each disk write of its first start, in which it imports an
// RDB file. After a restart without repair, it has the file's data and all acknowledged writes.
func TestKillAtFirstStart(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Binary: e2e.FaultBinary(t)})
	e2e.Text(t, c.Addr(0), "SET", "of the file", "loaded")
	e2e.Text(t, c.Addr(0), "SAVE")
	file := filepath.Join(c.Node(0).Dir(), "dump.rdb")
	content, err := os.ReadFile(file)
	e2e.Must(t, err)
	hit := map[string]int{}
	points := slices.Concat(fault.StartPoints, fault.Points)
	if *faultRounds == 0 {
		r := e2e.NewRand(t)
		points = slices.Clone(fault.StartPoints[:7])
		r.Shuffle(len(points), func(i, j int) { points[i], points[j] = points[j], points[i] })
		points = points[:3]
	}
	for _, beside := range []bool{true, false} {
		for _, point := range points {
			for n := 1; ; n++ {
				what := fmt.Sprintf("kill:%s:%d", point, n)
				e2e.Must(t, c.Kill(0))
				e2e.Must(t, c.Wipe(0))
				if beside {
					e2e.Must(t, os.WriteFile(file, content, 0o600))
				}
				struck, acked := firstStart(t, c, 0, what)
				if !struck {
					break
				}
				hit[point]++
				c.Node(0).SetEnv()
				e2e.Must(t, c.Restart(0))
				if err := c.WaitReady(context.Background()); err != nil {
					t.Fatalf("%s: %v\n%s", what, err, c.Node(0).LogTail(10))
				}
				if v := e2e.Text(t, c.Addr(0), "GET", "of the file"); beside && v != "loaded" {
					t.Errorf("%s: the RDB file isn't loaded: %q", what, v)
				}
				if v := e2e.Text(t, c.Addr(0), "GET", "first"); acked && v != what {
					t.Errorf("%s: an acknowledged write is lost: %q", what, v)
				}
				e2e.Text(t, c.Addr(0), "SET", "second", "x")
				if _, err := os.Stat(file + ".found"); !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("%s: the file was taken for another one's: %v", what, err)
				}
			}
		}
	}
	t.Log("struck:", hit)
	for _, point := range points {
		// The excluded points occur only in a cluster.
		if slices.Contains(fault.StartPoints, point) && hit[point] == 0 && !strings.HasPrefix(point, "users:") {
			t.Errorf("%s was never met", point)
		}
	}
}

// TestKillWhileJoining kills a node at disk writes while it bootstraps a cluster with others, or
// joins one and receives replicas. After a restart, the cluster is complete and has all
// acknowledged writes.
func TestKillWhileJoining(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Binary: e2e.FaultBinary(t), Args: []string{"--enable-debug-command", "yes"}})
	e2e.Shards(t, c)
	r := e2e.NewRand(t)
	hit := 0
	rounds, times := 3, 1
	points := fault.StartPoints[:7] // Every first start reaches these points.
	if *faultRounds > 0 {
		points, times = slices.Concat(fault.StartPoints, fault.Points[:4], fault.Points[8:]), 4
		// Each point is used twice for a join and once for a bootstrap.
		rounds = *faultRounds * 3 * len(points)
	}
	r.Shuffle(len(points), func(i, j int) { points[i], points[j] = points[j], points[i] })
	for round := range rounds {
		node, founds := round%c.Len(), round%3 == 2
		what := fmt.Sprintf("kill:%s:%d", points[round/3%len(points)], 1+r.IntN(times))
		start := time.Now()
		if founds {
			for i := range c.Len() {
				e2e.Must(t, c.Kill(i))
				e2e.Must(t, c.Wipe(i))
			}
			for i := range c.Len() {
				if i != node {
					e2e.Must(t, c.Restart(i))
				}
			}
		} else {
			other := c.Addr((node + 1) % c.Len())
			e2e.Text(t, other, "ACL", "SETUSER", "someone", "on", fmt.Sprint(">", round), "+@all")
			e2e.Must(t, c.Kill(node))
			e2e.Must(t, c.Wipe(node))
		}
		struck, _ := firstStart(t, c, node, what)
		if struck {
			hit++
		}
		c.Node(node).SetEnv() // Disarm the fault even if it has not triggered yet.
		e2e.Must(t, c.Restart(node))
		if err := c.WaitReady(context.Background()); err != nil {
			t.Fatalf("%s, founds the cluster: %v: %v", what, founds, err)
		}
		all := e2e.Shards(t, c)
		for _, h := range all {
			key := h.Key("kept", 0)
			if !founds && round > 0 {
				if v := e2e.Text(t, c.Addr(h.Node), "GET", key); v != "x" {
					t.Errorf("%s: %s is %q", what, key, v)
				}
			}
			e2e.Text(t, c.Addr(h.Node), "SET", key, "x")
		}
		e2e.AwaitEqualReplicas(t, c)
		t.Logf("%s, founds the cluster: %v: struck: %v, %v", what, founds, struck, time.Since(start).Round(time.Millisecond))
	}
	if hit == 0 {
		t.Error("no fault has struck")
	}
}
