//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/poll"
)

// setupTimeout bounds each wait before the fault.
const setupTimeout = time.Minute

// trial measures one fault on a new cluster.
func trial(ctx context.Context, o options, f fault, s system) (r result, err error) {
	value := make([]byte, cmp.Or(f.valueBytes, 16))
	if _, err := rand.Read(value); err != nil {
		return r, err
	}
	c := &cluster{system: s}
	defer func() { err = errors.Join(err, c.close()) }()
	if err := c.create(f, o); err != nil {
		return r, err
	}
	var writer *client
	err = poll.Until(ctx, setupTimeout, func() (err error) {
		if err := c.crashed(); err != nil {
			return poll.Stop(err)
		}
		writer, err = warmUp(ctx, c, f.idle, value)
		return err
	})
	if err != nil {
		return r, fmt.Errorf("prepare the cluster: %w", err)
	}
	log.Printf("  node %d is the primary; the client writes through node %d", c.primary, writer.node)
	r, err = measure(ctx, c, writer, f, value, o.limit)
	if exit := c.crashed(); exit != nil {
		log.Printf("  %v", exit) // Exiting is a valid reaction to a failed disk.
	}
	return r, err
}

// warmUp sets c.primary, and returns the client of another node once its writes are stable. It
// returns at a random phase of the nodes' timers, and fails if the primary has moved by then.
func warmUp(ctx context.Context, c *cluster, idle time.Duration, value []byte) (*client, error) {
	err := c.clients[0].probe(ctx, value)
	if err != nil {
		return nil, err
	}
	if c.primary, err = c.findPrimary(ctx); err != nil {
		return nil, err
	}
	writer := c.clients[(c.primary+1+mathrand.N(nodeCount-1))%nodeCount]
	next, stop := writer.probes(ctx, value)
	defer stop()
	if recovery(next, time.Now(), 0, setupTimeout).over {
		return nil, errors.New("writes are slow without a fault: use a quieter machine, or raise -latency")
	}
	if idle > 0 {
		stop()
	}
	retry.Sleep(ctx, idle+mathrand.N(2*time.Second))
	primary, err := c.findPrimary(ctx)
	if err == nil && primary != c.primary {
		err = errors.New("the primary moved without a fault")
	}
	return writer, err
}

// measure injects the fault and evaluates the probes.
func measure(ctx context.Context, c *cluster, writer *client, f fault, value []byte, limit time.Duration) (r result, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if f.idle > 0 { // A probe before the fault would end the idle period.
		err = f.inject(c)
	}
	next, stop := writer.probes(ctx, value)
	defer stop()
	if f.idle == 0 {
		retry.Sleep(ctx, probeInterval+mathrand.N(probeInterval))
		err = f.inject(c)
	}
	if err != nil {
		return r, fmt.Errorf("inject the fault: %w", err)
	}
	origin := time.Now()
	if f.background != nil {
		done := make(chan error)
		go func() { done <- f.background(ctx, c) }()
		defer func() { cancel(); err = <-done }()
	}
	if f.sum {
		return downtime(next, origin, f.observe), nil
	}
	return recovery(next, origin, f.observe, limit), nil
}
