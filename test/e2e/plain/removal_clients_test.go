package plain

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestRemovalClosesConnections removes the node of busy clients. As in a planned stop, each connection
// must end without an error reply, and after the replies to all commands that have taken effect.
func TestRemovalClosesConnections(t *testing.T) {
	for _, shards := range []int{1, 4} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c, j := startShards(t, 4, shards), &jobs{delivered: map[string]int{}}
				primary := e2e.LeaderOf(t, c)
				stays, leaves := c.Addr(primary), c.Addr((primary+1)%4)
				producers, consumers := j.workers()
				answered := 0
				steps := append(consumers, func(conn *wire.Conn) error {
					replies, err := sendAll(conn, "INCR {a}n", "MSET {b}n 1 {c}n 1", "GET {b}n")
					if answered += len(replies) / 3; len(replies)%3 != 0 || slices.ContainsFunc(replies, wire.Reply.IsError) {
						return fmt.Errorf("a pipeline got %q", flat(replies...))
					}
					return err
				})
				_, stopProducers := repeat(t, stays, producers)
				advance, stop := repeat(t, leaves, steps)
				advance()
				members, err := e2e.Members(stays)
				e2e.Must(t, err)
				e2e.AwaitText(t, stays, "CLUSTER", "FORGET", members[leaves].ID)
				advance()
				e2e.Must(t, stopProducers())
				ends, ok := stop().(interface{ Unwrap() []error })
				if !ok || len(ends.Unwrap()) != len(steps) {
					t.Fatalf("not all connections have ended: %v", ends)
				}
				for _, err := range ends.Unwrap() {
					if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
						t.Errorf("a client of the removed node: %v", err)
					}
				}
				if got := e2e.Text(t, stays, "GET", "{a}n"); got != strconv.Itoa(answered) {
					t.Errorf("%s increments have run, and %d were answered", got, answered)
				}
				j.check(t, stays)
			})
		})
	}
}

// TestSentinelsAnnounceRemovedPrimary removes the primary. Every Sentinel must announce its successor, and
// its own must then send clients to the others.
func TestSentinelsAnnounceRemovedPrimary(t *testing.T) {
	t.Parallel()
	c := startSentinelNodes(t, 4)
	old := masterAt(t, c, 0)
	stays := c.Addr((old + 1) % 4)
	subscribers := make([]*wire.Conn, c.Len())
	for i := range subscribers {
		subscribers[i] = e2e.Dial(t, c.PagesAddr(i), 30*time.Second)
		e2e.Must(t, e2e.ErrorOf(subscribers[i].Do("PSUBSCRIBE", "*")))
	}
	members, err := e2e.Members(stays)
	e2e.Must(t, err)
	e2e.AwaitText(t, stays, "CLUSTER", "FORGET", members[c.Addr(old)].ID)
	for _, conn := range subscribers {
		event(t, conn, "+switch-master", "mymaster "+strings.Replace(c.Addr(old), ":", " ", 1))
	}
	for err == nil {
		_, err = subscribers[old].Receive()
	}
	if !errors.Is(err, io.EOF) {
		t.Errorf("the removed Sentinel keeps its subscriber: %v", err)
	}
	if r, err := e2e.Ask(c.PagesAddr(old), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"); !r.Null {
		t.Errorf("the removed Sentinel names %q, %v", r.Raw, err)
	}
}

// TestWaitsAtRemovedNode removes a node whose consumers keep connecting to it. Each of them must get an
// element or an error, and no element may be lost.
func TestWaitsAtRemovedNode(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 4, 1)
		primary := e2e.LeaderOf(t, c)
		stays, leaves := c.Addr(primary), c.Addr((primary+1)%4)
		const consumers = 4
		replies := make(chan wire.Reply, consumers)
		for range consumers {
			go func() { // It ends with a reply, which is awaited below.
				r, err := wire.Reply{}, io.EOF
				for errors.Is(err, io.EOF) {
					r, err = e2e.Dial(t, leaves, time.Minute).Do("BRPOP", "q", "0")
				}
				replies <- r
			}()
		}
		awaitBlocked(t, leaves, consumers)
		members, err := e2e.Members(stays)
		e2e.Must(t, err)
		e2e.AwaitText(t, stays, "CLUSTER", "FORGET", members[leaves].ID)
		e2e.Text(t, stays, "LPUSH", "q", "a", "b")
		served := 0
		for range consumers {
			if r := <-replies; len(r.Elems) == 2 {
				served++
			} else if !strings.Contains(string(r.Raw), "removed") {
				t.Errorf("a consumer got %q", r.Raw)
			}
		}
		if left, _ := e2e.Reply(t, stays, "LLEN", "q").Int(); served+int(left) != 2 {
			t.Errorf("of two elements, %d were delivered and %d are left", served, left)
		}
	})
}

// TestStopAnswersWaitingCommands stops a node whose commands wait for a primary. They must get replies,
// because libraries repeat a whole pipeline after a closed connection, including what has run.
func TestStopAnswersWaitingCommands(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 4)
		commands := []string{"INCR {a}n", "MSET {a}n 1 {b}n 1 {c}n 1", "MGET {a}n {b}n {c}n", "DBSIZE"}
		conns := make([]*wire.Conn, len(commands))
		for i := range conns {
			conns[i] = e2e.Dial(t, c.Addr(0), time.Minute)
		}
		e2e.Must(t, errors.Join(c.Kill(1), c.Kill(2)))
		e2e.Must(t, e2e.ErrorOf(sendAll(e2e.Dial(t, c.Addr(0), time.Minute), "GET {a}n"))) // It notices the outage.
		for i, conn := range conns {
			conn.Send(strings.Fields(commands[i])...)
			e2e.Must(t, conn.Flush())
		}
		time.Sleep(10 * time.Millisecond) // The pause is the input: the commands arrive just before the stop.
		e2e.Must(t, c.Terminate(0))
		for i, conn := range conns {
			if r, err := conn.Receive(); !strings.HasPrefix(flat(r), "LOADING ") {
				t.Errorf("%s got %q, %v", commands[i], flat(r), err)
			}
		}
	})
}
