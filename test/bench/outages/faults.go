//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"math"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// fault is one row of the table.
type fault struct {
	name, title string
	// inject begins the fault. The clock starts when it returns.
	inject func(c *cluster) error
	// background, if set, runs after inject, and must return when ctx ends.
	background func(ctx context.Context, c *cluster) error

	idle       time.Duration // time without writes before the fault
	observe    time.Duration // minimum duration of the measurement
	sum        bool          // The result is the downtime during observe.
	valueBytes int           // size of the probes' values; 0 selects a small size
	disks      bool          // The nodes need block devices.
	largeValue bool          // The nodes must accept a value of largeBytes.
}

// faults lists the rows of the table.
var faults = []fault{
	{name: "silent", title: "primary falls silent", inject: silence},
	{name: "idle", title: "idle primary falls silent", inject: silence, idle: 8 * time.Second},
	{name: "frozen", title: "primary's process freezes",
		inject: func(c *cluster) error { return c.nodes[c.primary].Signal(syscall.SIGSTOP) }},
	{name: "hung-disk", title: "primary's disk hangs", disks: true,
		inject: func(c *cluster) error { c.disks[c.primary].delay(math.MaxInt64); return nil }},
	{name: "slow-disk", title: "primary's disk needs 2 s per flush", disks: true,
		inject: func(c *cluster) error { c.disks[c.primary].delay(2 * time.Second); return nil }},
	{name: "large-packets", title: "primary loses large packets", valueBytes: 2000,
		inject: func(c *cluster) error { return c.network.DropLarge(c.primary, 1400) }},
	{name: "flapping", title: "primary flaps (total in 35 s)", observe: 35 * time.Second, sum: true,
		inject: silence, background: flap},
	{name: "large-value", title: "30 MiB value at 20 Mbit/s", observe: 30 * time.Second, largeValue: true,
		inject: func(c *cluster) error { return c.network.Throttle(20) }, background: writeLarge},
	{name: "restart", title: "all nodes are killed and started",
		inject: func(c *cluster) error { return errors.Join(c.kill(), c.start()) }},
}

// silence drops all packets between the primary and the other nodes.
func silence(c *cluster) error {
	return c.network.Cut(func(a, b int) bool { return a == c.primary || b == c.primary })
}

// flap reconnects the silent machine for one second in every ten.
func flap(ctx context.Context, c *cluster) error {
	for retry.Sleep(ctx, 9*time.Second) {
		if err := c.network.Heal(); err != nil {
			return err
		}
		retry.Sleep(ctx, time.Second)
		if err := silence(c); err != nil {
			return err
		}
	}
	return nil
}

// largeBytes is the size of the value that writeLarge sends.
const largeBytes = 30 << 20

// writeLarge sends one incompressible value directly to the primary, so that only its replication
// crosses the slow links. A system can recover by discarding the write, so writeLarge also logs
// whether the value exists after the measurement.
func writeLarge(ctx context.Context, c *cluster) error {
	value := make([]byte, largeBytes)
	if _, err := rand.Read(value); err != nil {
		return err
	}
	key, client := "{"+probeKeys[0]+"}large", c.clients[c.primary]
	if err := client.do(ctx, func(s session) error { return s.put(key, value) }); err != nil {
		log.Printf("  the large write was not acknowledged: %v", err)
	}
	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	if err := client.do(ctx, func(s session) (err error) { value, err = s.get(key); return err }); err != nil {
		log.Printf("  the large value cannot be read: %v", err)
	} else {
		log.Printf("  the large value was stored: %t", len(value) >= largeBytes)
	}
	return nil
}
