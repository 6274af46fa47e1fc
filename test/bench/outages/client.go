//go:build linux

package main

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/quorate/quorate/test/machines"
)

const (
	probeInterval  = 25 * time.Millisecond
	requestTimeout = time.Second
	// poolSize covers all writes that can be in flight, so that a slow node is not also burdened
	// with new connections.
	poolSize = len(probeKeys) * int(requestTimeout/probeInterval)
)

// probeKeys has one key in each quarter of the hash slots.
var probeKeys = [...]string{"b", "c", "d", "a"}

// client is a pool of sessions with one node. It connects from that node's machine, so network
// faults affect only the traffic between nodes. It is safe for concurrent use.
type client struct {
	network *machines.Network
	system  system
	latency time.Duration // longest duration of a normal probe
	node    int
	idle    chan session
}

// session returns an idle session or opens a new one.
func (c *client) session(ctx context.Context) (session, error) {
	select {
	case s := <-c.idle:
		return s, nil
	default:
	}
	var conn net.Conn
	err := c.network.Inside(c.node, func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", c.network.Addrs()[c.node])
		return err
	})
	if err != nil {
		return nil, err
	}
	s, err := c.system.open(ctx, conn)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return s, nil
}

// do sends a request once. It discards the session if the request fails or ctx ends.
func (c *client) do(ctx context.Context, request func(session) error) error {
	s, err := c.session(ctx)
	if err != nil {
		return err
	}
	discard := func() { _ = s.Close() } // An error here does not change the request's outcome.
	stop := context.AfterFunc(ctx, discard)
	err = request(s)
	if !stop() {
		return ctx.Err()
	}
	if err == nil {
		select {
		case c.idle <- s:
			return nil
		default:
		}
	}
	discard()
	return err
}

// probe writes all probeKeys concurrently.
func (c *client) probe(ctx context.Context, value []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var errs [len(probeKeys)]error
	for i, key := range probeKeys {
		wg.Go(func() { errs[i] = c.do(ctx, func(s session) error { return s.put(key, value) }) })
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}

// probes starts a probe at each interval, and delivers the samples in the order of their starts.
// The caller must call stop, which waits for all goroutines.
func (c *client) probes(ctx context.Context, value []byte) (next func() sample, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	pending := make(chan chan sample, time.Minute/probeInterval)
	var wg sync.WaitGroup
	wg.Go(func() {
		for ticks := time.Tick(probeInterval); ctx.Err() == nil; <-ticks {
			done, start := make(chan sample, 1), time.Now()
			wg.Go(func() {
				err := c.probe(ctx, value)
				done <- sample{start, time.Now(), err == nil && time.Since(start) <= c.latency}
			})
			select {
			case pending <- done:
			case <-ctx.Done():
			}
		}
		close(pending)
	})
	next = func() sample {
		if done, ok := <-pending; ok {
			return <-done
		}
		return sample{start: time.Now()}
	}
	return next, func() { cancel(); wg.Wait() }
}

// closeIdle closes the idle sessions.
func (c *client) closeIdle() {
	for {
		select {
		case s := <-c.idle:
			_ = s.Close() // The node may already have closed it.
		default:
			return
		}
	}
}
