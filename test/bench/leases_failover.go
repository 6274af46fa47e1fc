package main

// Clients acquire many leases, and renew each after a third of its ttl. The leader is killed once
// all leases exist and renewals have begun. A lease has survived if a renewal succeeds that was
// sent after the kill, and at least one ttl after the measurement began.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

// reconnectPause keeps clients that look for the new leader from slowing down its election.
const reconnectPause = 100 * time.Millisecond

// leaseFailover is the measurement of one target.
type leaseFailover struct {
	target  leaseTarget
	count   int
	clients int
	ttl     time.Duration
	began   time.Time

	granted, survived, lost, lostEarly atomic.Int64
	killed                             atomic.Bool

	grantTime      time.Duration
	resident, used int64 // growth in bytes, per node
}

// runLeaseFailover starts new servers, so that earlier load does not affect their memory.
func runLeaseFailover(ctx context.Context, o options, out, progress io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "%d leases of %v, leader killed\tsurvived\tlost before\tlost after\tseconds to grant\tRSS bytes/lease\tused_memory bytes/lease\t\n", o.leaseCount, o.leaseTTL)
	// Each client has one request in flight, so a delay requires more clients to keep up.
	clients := min(leaseClients*(1+int(o.delay/time.Millisecond)), 1000)
	measured := false
	for _, t := range o.targets {
		fmt.Fprintf(progress, "starting %s for a failover with %d leases\n", t.Name(), o.leaseCount)
		if err := t.Start(ctx); isMissing(err) {
			fmt.Fprintf(progress, "leaving out %s: %v\n", t.Name(), err)
			continue
		} else if err != nil {
			return fmt.Errorf("start %s: %w", t.Name(), err)
		}
		f := &leaseFailover{target: t.(leaseTarget), count: o.leaseCount, clients: clients, ttl: o.leaseTTL}
		if err := errors.Join(f.run(ctx), t.Stop()); err != nil {
			return errors.Join(fmt.Errorf("%s: %w", t.Name(), err), w.Flush())
		}
		used := "-"
		if f.used > 0 {
			used = fmt.Sprint(f.used / int64(f.count))
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%.1f\t%d\t%s\t\n", t.Name(), f.survived.Load(), f.lostEarly.Load(), f.lost.Load(), f.grantTime.Seconds(), f.resident/int64(f.count), used)
		measured = true
	}
	if !measured {
		return errors.New("none of the targets is on this machine")
	}
	return w.Flush()
}

// timeout allows for grants that are as slow as 500 per second.
func (f *leaseFailover) timeout() time.Duration {
	return leaseTimeout + 2*f.ttl + time.Duration(f.count)*2*time.Millisecond
}

func (f *leaseFailover) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, f.timeout())
	defer cancel()
	before, err := settledLeader(ctx, f.target)
	if err != nil {
		return err
	}
	clients := make([]leaseClient, f.clients)
	for i := range clients {
		if clients[i], err = dialLeader(ctx, f.target); err != nil {
			return err
		}
	}
	resident, err := harness.ResidentBytes(f.target.Pids())
	if err != nil {
		return err
	}
	f.began = time.Now()
	return inParallel(f.clients+1, cancel, func(i int) error {
		if i == f.clients {
			return f.killLeader(ctx, resident, before.usedMemory)
		}
		return f.hold(ctx, clients[i], i)
	})
}

// killLeader waits for all grants, measures the growth of memory, and kills the leader.
func (f *leaseFailover) killLeader(ctx context.Context, residentBefore, usedBefore int64) error {
	if !poll.Holds(ctx, f.timeout(), func() bool { return f.granted.Load() == int64(f.count) }) {
		return fmt.Errorf("only %d of %d leases were granted", f.granted.Load(), f.count)
	}
	f.grantTime = time.Since(f.began)
	retry.Sleep(ctx, f.ttl/3-f.grantTime)
	leader, err := f.target.leader(ctx)
	if err != nil {
		return err
	}
	nodes := f.target.nodes()
	resident, err := harness.ResidentBytes(nodes.Pids())
	if err != nil {
		return err
	}
	f.resident, f.used = (resident-residentBefore)/int64(nodes.Len()), leader.usedMemory-usedBefore
	defer f.killed.Store(true)
	return nodes.Kill(nodes.Index(leader.addr))
}

// hold acquires one client's share of the leases, and renews each until it has survived or is lost.
func (f *leaseFailover) hold(ctx context.Context, c leaseClient, next int) error {
	type renewal struct {
		lease
		due time.Time
	}
	var queue []renewal
	// Overdue renewals alternate with grants, which would otherwise starve on a slow machine.
	for turn := 0; next < f.count || len(queue) > 0; turn++ {
		if now := time.Now(); next < f.count && (turn%2 == 0 || len(queue) == 0 || now.Before(queue[0].due)) {
			l, err := c.grant(next, f.ttl)
			if err != nil {
				return err
			}
			f.granted.Add(1)
			queue, next = append(queue, renewal{l, now.Add(f.ttl / 3)}), next+f.clients
			continue
		}
		retry.Sleep(ctx, time.Until(queue[0].due))
		sent, afterKill := time.Now(), f.killed.Load()
		switch renewed, err := c.renew(queue[0].lease); {
		case err != nil:
			if c = f.reconnect(ctx); c == nil {
				return errors.Join(err, ctx.Err())
			}
			continue
		case !renewed && !afterKill:
			f.lostEarly.Add(1)
		case !renewed:
			f.lost.Add(1)
		case afterKill && sent.Sub(f.began) >= f.ttl:
			f.survived.Add(1)
		default:
			queue = append(queue, renewal{queue[0].lease, sent.Add(f.ttl / 3)})
		}
		queue = queue[1:]
	}
	return nil
}

// reconnect waits for a leader. It returns nil if ctx ends first.
func (f *leaseFailover) reconnect(ctx context.Context) leaseClient {
	for ctx.Err() == nil {
		retry.Sleep(ctx, reconnectPause)
		if c, err := dialLeader(ctx, f.target); err == nil {
			return c
		}
	}
	return nil
}
