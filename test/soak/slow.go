package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/test/faulty"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// slowDisk has each sync of one node take longer: of the leader, or of another one. The nodes run the program of package faulty.
func slowDisk(ctx context.Context, c *harness.Cluster, leader bool, late time.Duration) (end func() error, err error) {
	for i := range c.Len() {
		if is, err := leads(ctx, c, i); err != nil {
			return nil, err
		} else if is != leader {
			continue
		}
		controls, err := faulty.NewControls(filepath.Join(c.Node(i).Dir(), "..", "slow-disk"))
		if err != nil {
			return nil, err
		}
		c.Node(i).SetEnv(controls.Env())
		if err := errors.Join(c.Terminate(i), c.Restart(i), c.WaitReady(ctx), comesBack(ctx, c, i, leader), controls.Set(faulty.SyncDelay, int64(late))); err != nil {
			return nil, errors.Join(err, controls.Close())
		}
		fmt.Printf("each sync of node %d takes %v longer\n", i, late)
		return controls.Close, nil
	}
	return nil, errors.New("no such node")
}

// leads reports whether a node leads, by what the next one says: a node that has just started takes itself for the master until it has
// heard of one.
func leads(ctx context.Context, c *harness.Cluster, i int) (bool, error) {
	r, err := wire.Once(ctx, c.Addr((i+1)%c.Len()), 30*time.Second, "ROLE")
	if err != nil || len(r.Elems) < 3 || string(r.Elems[0].Str) != "slave" {
		return false, err
	}
	return net.JoinHostPort(string(r.Elems[1].Str), string(r.Elems[2].Str)) == c.Addr(i), nil
}

// comesBack waits until a node leads, or doesn't, as it did before it was started again. Who leads instead has to give that back.
func comesBack(ctx context.Context, c *harness.Cluster, i int, leader bool) error {
	return poll.Until(ctx, time.Minute, func() error {
		is, err := leads(ctx, c, i)
		if err == nil && is == leader {
			return nil
		}
		if err == nil && leader {
			host, port, err := net.SplitHostPort(c.Addr(i))
			if err != nil {
				return poll.Stop(err)
			}
			// Refused while it is under way, or while nobody leads: the next round asks again.
			_, _ = wire.Once(ctx, c.Addr(i), 30*time.Second, "FAILOVER", "TO", host, port)
		}
		return errors.Join(fmt.Errorf("node %d isn't what it was before the restart", i), err)
	})
}
