package main

// -leases compares Quorate's leases with etcd's. It has two parts: speed (leases_speed.go and
// leases_handover.go) and failover (leases_failover.go). All clients connect to the leader.

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

const (
	defaultLeaseTargets = "quorate-one,etcd-leader"
	defaultLeaseWindow  = 800 * time.Millisecond
	leaseClients        = 50
	// leaseTimeout is how much longer than planned a measurement may take before it fails.
	leaseTimeout = time.Minute
)

var leaseFlags = []string{"lease-count", "lease-ttl", "only", "targets", "seconds", "rounds", "settle", "dir", "profile", "delay"}

// leaseTarget is a target with one Raft group and with leases.
type leaseTarget interface {
	target
	nodes() *harness.Cluster
	leader(ctx context.Context) (leaderStatus, error)
	// settled returns an error if the leadership is about to move away from this address.
	settled(ctx context.Context, leader string) error
	leaseClient(conn net.Conn, addr string) (leaseClient, error)
}

type leaderStatus struct {
	addr       string
	logIndex   uint64
	usedMemory int64 // 0 if the server does not report it
}

// lease has a number that the benchmark chooses, and the token or ID that the server has granted.
type lease struct {
	number int
	token  uint64
}

// leaseClient is one connection. It is not safe for concurrent use.
type leaseClient interface {
	grant(number int, ttl time.Duration) (lease, error)
	// renew returns false if the lease has ended.
	renew(l lease) (bool, error)
	revoke(l lease) error
	// lock waits for the lock that all clients share. The client needs a lease for its session.
	lock(session lease, ttl time.Duration) (unlock func() error, err error)
}

func (c *clustered) nodes() *harness.Cluster { return c.cluster }

func (o *options) checkLeaseFlags(fs *flag.FlagSet, given map[string]bool) error {
	switch {
	case !o.leases && (given["lease-count"] || given["lease-ttl"]):
		return errors.New("-lease-count and -lease-ttl need -leases")
	case !o.leases:
		return nil
	case o.leaseCount < 1:
		return fmt.Errorf("invalid -lease-count %d: use a positive number", o.leaseCount)
	case o.leaseTTL < 2*time.Second || o.leaseTTL > 24*time.Hour || o.leaseTTL%time.Second != 0:
		return fmt.Errorf("invalid -lease-ttl %v: use whole seconds between 2s and 24h", o.leaseTTL)
	case !slices.Contains([]string{"", "speed", "failover"}, o.only):
		return fmt.Errorf("invalid -only %q: with -leases, use speed or failover", o.only)
	}
	for name := range strings.SplitSeq(fs.Lookup("targets").Value.String(), ",") {
		if given["targets"] && !slices.Contains([]string{"quorate-one", "quorate-other", "etcd-leader"}, name) {
			return fmt.Errorf("-leases cannot measure target %q: use quorate-one, quorate-other or etcd-leader", name)
		}
	}
	return allowOnly(fs, "leases", leaseFlags)
}

func runLeases(ctx context.Context, o options, out, progress io.Writer) error {
	if o.only != "failover" {
		if err := runLeaseSpeed(ctx, o, out, progress); err != nil {
			return err
		}
	}
	if o.only == "speed" {
		return nil
	}
	return runLeaseFailover(ctx, o, out, progress)
}

// settledLeader waits until a new cluster has its preferred leader.
func settledLeader(ctx context.Context, t leaseTarget) (s leaderStatus, err error) {
	err = poll.Until(ctx, leaseTimeout, func() (err error) {
		if s, err = t.leader(ctx); err != nil {
			return err
		}
		return t.settled(ctx, s.addr)
	})
	return s, err
}

// dialLeader returns a client whose connection is closed when ctx ends.
func dialLeader(ctx context.Context, t leaseTarget) (leaseClient, error) {
	leader, err := t.leader(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := dialUntilDone(ctx, t.nodes(), leader.addr)
	if err != nil {
		return nil, err
	}
	return t.leaseClient(conn, leader.addr)
}

// dialUntilDone returns a connection that is closed when ctx ends.
func dialUntilDone(ctx context.Context, c *harness.Cluster, addr string) (net.Conn, error) {
	conn, err := c.DialLocal(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn = nonblock.Conn(conn)
	context.AfterFunc(ctx, func() { conn.Close() })
	return conn, nil
}

// inParallel runs n calls concurrently. If one fails, it calls cancel, which must stop the others.
func inParallel(n int, cancel func(), call func(i int) error) (first error) {
	var wg sync.WaitGroup
	var once sync.Once
	for i := range n {
		// Owned by this function, which waits until the call returns.
		wg.Go(func() {
			if err := call(i); err != nil {
				once.Do(func() { first = err })
				cancel()
			}
		})
	}
	wg.Wait()
	return first
}
