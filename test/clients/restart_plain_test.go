package clients

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// together starts three nodes that are one server in plain mode.
func together(t *testing.T) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}})
}

// leaderOf returns the node that leads the group of plain nodes, -1 if none does at the moment.
func leaderOf(t *testing.T, c *harness.Cluster) int {
	t.Helper()
	for i := range c.Len() {
		r, err := wire.Once(t.Context(), c.Addr(i), 5*time.Second, "INFO", "quorate")
		if err == nil && strings.Contains(string(r.Str), "group1:state=leader,serving=true") {
			return i
		}
	}
	return -1
}

// sendMoving lets clients that know only one node leave it before it stops.
var sendMoving = []string{"--quorate-send-moving", "yes"}

// TestRollingRestartPlain restarts three nodes that are one server in plain mode. A client of a node that goes on sees no
// error, and a client of the node that stops is sent to another one, if its library asks for that as go-redis does.
func TestRollingRestartPlain(t *testing.T) {
	long(t)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Args: sendMoving})
	var calm, others, victims pulsesOf
	for n := range *restarts {
		victim := leaderOf(t, c)
		if victim < 0 {
			victim = n % c.Len()
		}
		ps := &pulses{}
		for i := range c.Len() {
			client := redis.NewClient(&redis.Options{Addr: c.Addr(i)})
			defer client.Close()
			who := "clients of the others"
			if i == victim {
				who = "clients of the node"
			}
			ps.add(who, writeAndRead(client, fmt.Sprint("plain:", i)))
		}
		// One that rests through all of it, with more connections than it makes attempts.
		idle := redis.NewClient(&redis.Options{Addr: c.Addr(victim), MinIdleConns: 8})
		defer idle.Close()
		if err := idle.Ping(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
		ps.start(t)
		time.Sleep(500 * time.Millisecond)
		calm.take(ps, "calm")
		if err := c.Terminate(victim); err != nil {
			t.Fatal(err)
		}
		time.Sleep(300 * time.Millisecond)
		others.take(ps, "SIGTERM")
		if err := errors.Join(c.Restart(victim), c.WaitReady(t.Context())); err != nil {
			t.Fatal(err)
		}
		time.Sleep(300 * time.Millisecond)
		victims.take(ps, "return")
		if err := idle.Ping(t.Context()).Err(); err != nil {
			t.Errorf("a client that was idle meanwhile: %v", err)
		}
		ps.end()
		for _, p := range ps.all {
			for text, times := range p.errs {
				t.Errorf("%s: %d times %s", p.name, times, text)
			}
		}
	}
	all := &pulses{gaps: merge(calm, others, victims)}
	all.log(t)
}

// TestFailoverCommand has leadership go where FAILOVER says, from whichever node it is sent to, and stay there.
func TestFailoverCommand(t *testing.T) {
	c := together(t)
	say := func(i int, args ...string) string {
		t.Helper()
		conn, err := wire.Dial(t.Context(), c.Addr(i), 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		r, err := conn.Do(args...)
		if err != nil {
			t.Fatal(err)
		}
		return string(r.Raw)
	}
	// begin repeats a FAILOVER while the one before is still coming to its end.
	begin := func(i int, args ...string) string {
		t.Helper()
		var got string
		poll.Holds(t.Context(), failoverLimit, func() bool {
			got = say(i, append([]string{"FAILOVER"}, args...)...)
			return !strings.Contains(got, "already in progress")
		})
		return got
	}
	awaitLeader := func(want int) {
		t.Helper()
		if !poll.Holds(t.Context(), failoverLimit, func() bool { return leaderOf(t, c) == want }) {
			t.Fatalf("node %d doesn't lead, but %d", want, leaderOf(t, c))
		}
	}
	var first int
	poll.True(t, failoverLimit, "a node is the leader", func() bool {
		first = leaderOf(t, c)
		return first >= 0
	})
	for args, want := range map[string]string{
		"ABORT":                   "-ERR No failover in progress.\r\n",
		"ABORT TIMEOUT 1":         "-ERR syntax error\r\n",
		"TO 127.0.0.1":            "-ERR syntax error\r\n",
		"TO 127.0.0.1 x":          "-ERR value is not an integer or out of range\r\n",
		"TIMEOUT 0":               "-ERR FAILOVER timeout must be greater than 0\r\n",
		"FORCE":                   "-ERR FAILOVER with force option requires both a timeout and target HOST and IP.\r\n",
		"TO 127.0.0.1 1":          "-ERR FAILOVER target HOST and PORT is not a replica.\r\n",
		"TIMEOUT 100 TIMEOUT 100": "-ERR syntax error\r\n",
	} {
		if got := say(first, append([]string{"FAILOVER"}, strings.Fields(args)...)...); got != want {
			t.Errorf("FAILOVER %s: %q, want %q", args, got, want)
		}
	}
	for step := 1; step <= 3; step++ {
		to := (first + step) % c.Len()
		host, port, _ := strings.Cut(c.Addr(to), ":")
		// Sent to the node that leads, to the one that is to lead, and to one that follows.
		if got := begin((first+step-1+step-1)%c.Len(), "TO", host, port, "TIMEOUT", "10000"); got != "+OK\r\n" {
			t.Fatalf("FAILOVER TO %s: %q", port, got)
		}
		awaitLeader(to)
		if got := say(first, "SET", "k", "v"); got != "+OK\r\n" {
			t.Errorf("a write after it: %q", got)
		}
	}
	if got := begin(first); got != "+OK\r\n" {
		t.Errorf("FAILOVER to any node: %q", got)
	}
}
