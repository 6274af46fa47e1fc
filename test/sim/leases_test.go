package sim

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

const leaseTTL = time.Second

// leaseOp parses a command that may have a subcommand.
func leaseOp(format string, args ...any) fsm.Op {
	op := opOf(strings.Fields(fmt.Sprintf(format, args...))...)
	op.Cmd = fsm.CommandNamed(op.Args)
	return op
}

// acquire takes the lease "a" and returns its token.
func (c *cluster) acquire(at int) string {
	c.t.Helper()
	reply := pipelined(c.nodeAt(at), leaseOp("LEASE ACQUIRE a me %d", leaseTTL.Milliseconds()))[0]
	if reply[0] != ':' {
		c.t.Fatalf("LEASE ACQUIRE: %s", reply)
	}
	return reply[1:]
}

// awaitLease makes a client wait for the lease "a". granted returns its token, or "" after a while.
func (c *cluster) awaitLease(at int, client int64) (granted func() string) {
	woken := make(chan struct{})
	u := &fsm.Unit{
		Ops: []fsm.Op{leaseOp("LEASE ACQUIRE a waiter 60000 WAIT 0")}, Reply: &resp.Writer{Proto: 2},
		Client: client, Waiter: &fsm.Waiter{Client: client, Wake: func() { close(woken) }},
	}
	if err := c.nodeAt(at).Forwarder.Sessions().Do(u); err != nil || !u.Waiter.Blocked() {
		c.t.Fatalf("client %d does not wait: %q, %v", client, u.Reply.Buf, err)
	}
	return func() string {
		select {
		case <-woken:
			_, reply, _ := u.Waiter.Result()
			return strings.Trim(string(reply), ":\r\n")
		case <-time.After(5 * leaseTTL):
			u.Waiter.End(fsm.TimedOut)
			return ""
		}
	}
}

// TestLeaseExpiresOnTime checks guarantees L3 and L4, and that the shard is idle again afterwards.
func TestLeaseExpiresOnTime(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		sent := time.Now()
		s.acquire(s.follower)
		token := s.awaitLease(s.follower, 1)()
		if took := time.Since(sent); took < leaseTTL || took > leaseTTL*12/10 {
			t.Fatalf("the waiter got the lease after %v", took)
		}
		s.expectReplies(s.leader, ":1", leaseOp("LEASE RELEASE a %s", token))
		s.expectReplies(s.leader, ":1", leaseOp("LEASE RELEASE a %s", s.acquire(s.leader)))
		before := s.entries()
		time.Sleep(4 * leaseTTL)
		if n := s.entries() - before; n > 1 { // The periodic comparison of replicas writes one.
			t.Errorf("a shard without leases wrote %d entries", n)
		}
	})
}

// TestLeaseSurvivesOutage checks guarantee L5 while other clients keep adding overlapping entries.
func TestLeaseSurvivesOutage(t *testing.T) {
	for name, outage := range map[string]func(*distantServer){
		"slow majority": func(s *distantServer) {
			s.delayFollowerDisks(3 * leaseTTL)
			var writers sync.WaitGroup
			for range 40 {
				writers.Go(func() { <-s.send(s.leader, "INCR", "n") })
				time.Sleep(leaseTTL / 20)
			}
			s.delayFollowerDisks(0)
			writers.Wait()
		},
		"restart": func(s *distantServer) {
			for i := range s.members {
				s.crash(i)
			}
			time.Sleep(time.Minute)
			for i := range s.members {
				s.start(i)
			}
			s.wait("a primary", time.Minute, func() bool { return s.ledBy() >= 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			atDistance(t, 3, func(t *testing.T, s *distantServer) {
				token := s.acquire(s.leader)
				outage(s)
				time.Sleep(leaseTTL * 6 / 10)
				s.expectReplies(s.ledBy(), "+OK", leaseOp("LEASE RENEW a %s", token))
			})
		})
	}
}

// TestLeaseWaitersAreServedInOrder checks guarantee L7, and that a handover takes one entry.
func TestLeaseWaitersAreServedInOrder(t *testing.T) {
	for _, shards := range []int{1, 4} {
		onShards(t, shards, rules.Newest, func(t *testing.T, c *cluster) {
			token := c.acquire(0)
			var waiters []func() string
			for i := range 6 {
				waiters = append(waiters, c.awaitLease(i/2, int64(100-i)))
			}
			newcomer := leaseOp("LEASE ACQUIRE a newcomer 1000")
			for i, granted := range waiters {
				before := c.entries()
				end := []fsm.Op{
					leaseOp("LEASE RELEASE a %s", token), leaseOp("DEL a"), leaseOp("LEASE RELEASE a %s", token),
					opOf("EVAL", "return redis.call('DEL', 'a')", "0"), leaseOp("FENCE a %s DEL a", token), leaseOp("DEL a b c d"),
				}[i]
				c.expectReplies(i%3, ":1 $-1", end, newcomer)
				next := granted()
				if next <= token {
					t.Fatalf("waiter %d got token %q after %s", i, next, token)
				}
				if n := c.entries() - before; i == 2 && n != 1 {
					t.Errorf("the handover took %d entries", n)
				}
				token = next
				c.expectReplies(0, ":0", leaseOp("LEASE RELEASE a 1"))
			}
		})
	}
}

// TestLeaseDuringResharding renews a lease and writes under it while its slot moves back and forth.
func TestLeaseDuringResharding(t *testing.T) {
	onShards(t, 1, rules.Newest, func(t *testing.T, c *cluster) {
		token := c.acquire(0)
		c.expectReplies(1, "+OK", leaseOp("FENCE a %s ATTACH SET {a}k v", token))
		ctx, stop := context.WithCancel(t.Context())
		var holder sync.WaitGroup
		holder.Go(func() {
			for n := 1; ctx.Err() == nil && !t.Failed(); n++ {
				c.expectReplies(n%3, fmt.Sprintf("+OK *2 :%d :%[1]d", n),
					leaseOp("LEASE RENEW a %s", token), leaseOp("FENCE a %s EXEC 2 INCR b 2 INCR c", token))
				time.Sleep(leaseTTL / 50)
			}
		})
		for _, shards := range []int{4, 1, 3} {
			c.setShards(shards)
		}
		stop()
		holder.Wait()
		c.expectReplies(2, ":2", leaseOp("EXISTS a {a}k"))
		time.Sleep(leaseTTL * 12 / 10)
		c.expectReplies(2, ":0", leaseOp("EXISTS a {a}k"))
	})
}

// TestWatchOfAttachedKey checks that ending a lease aborts a transaction that watches one of its keys,
// even if both could share an entry.
func TestWatchOfAttachedKey(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		s.expectReplies(s.leader, "+OK", leaseOp("FENCE a %s ATTACH SET {a}k v", s.acquire(s.leader)))
		keys := []string{"a", "{a}k"}
		var watches [2]fsm.Watch
		for i, key := range keys {
			if err := s.shard.Watch(&watches[i], 0, [][]byte{[]byte(key)}); err != nil {
				t.Fatal(err)
			}
		}
		defer func(write <-chan string) { <-write }(s.send(s.leader, "INCR", "n"))
		var clients sync.WaitGroup
		for i, key := range keys {
			clients.Go(func() {
				if reply, err := setWatched(s.shard, &watches[i], key, "new"); err != nil || (reply == broken) != (i == 1) {
					t.Errorf("EXEC on %s: %q, %v", key, reply, err)
				}
			})
			time.Sleep(time.Millisecond)
		}
		clients.Wait()
	})
}
