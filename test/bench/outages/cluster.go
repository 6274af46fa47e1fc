//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

const nodeCount = 3

// cluster holds the machines and nodes of one trial.
type cluster struct {
	system  system
	dir     string
	network *machines.Network
	nodes   []*harness.Process
	clients []*client
	disks   []*disk // empty unless the fault needs them
	primary int     // the node that was the primary before the fault
}

// create sets up the machines and starts the nodes. The caller must call close, even on failure.
func (c *cluster) create(f fault, o options) error {
	binary, err := c.system.binary()
	if err != nil {
		return err
	}
	if c.dir, err = os.MkdirTemp(scratch, "trial"); err != nil {
		return err
	}
	if c.network, err = machines.New(nodeCount); err != nil {
		return err
	}
	logs := filepath.Join(o.logs, f.name+"-"+c.system.name+time.Now().Format("-150405"))
	for i := range nodeCount {
		name := fmt.Sprint("node", i)
		dir := filepath.Join(c.dir, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		program, args := binary, c.system.args(c.network.Addrs(), i, dir, f)
		if f.disks {
			d, err := newDisk(dir + ".disk")
			if err != nil {
				return fmt.Errorf("create a disk: %w", err)
			}
			c.disks = append(c.disks, d)
			program, args = d.command(dir, program, args)
		}
		program, args = c.network.Command(i, program, args)
		c.nodes = append(c.nodes, harness.NewProcess(name, filepath.Join(logs, "cwd"), program, args...))
		c.clients = append(c.clients, &client{c.network, c.system, o.latency, i, make(chan session, poolSize)})
	}
	return c.start()
}

// start starts all nodes together.
func (c *cluster) start() error { return c.each((*harness.Process).Start) }

// kill kills all nodes together, and waits for them to exit. It also closes the idle sessions,
// which would otherwise fail probes after a restart.
func (c *cluster) kill() error {
	err := c.each((*harness.Process).Kill)
	for _, client := range c.clients {
		client.closeIdle()
	}
	return err
}

// crashed returns an error if a node has exited without being killed.
func (c *cluster) crashed() error {
	return c.each(func(p *harness.Process) error {
		if err := p.Crashed(); err != nil {
			return fmt.Errorf("%w\n%s", err, p.LogTail(3))
		}
		return nil
	})
}

// each calls f for all nodes concurrently.
func (c *cluster) each(f func(*harness.Process) error) error {
	var wg sync.WaitGroup
	errs := make([]error, len(c.nodes))
	for i, p := range c.nodes {
		wg.Go(func() { errs[i] = f(p) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// findPrimary returns the current primary. It fails unless all nodes are ready.
func (c *cluster) findPrimary(ctx context.Context) (int, error) {
	var found []int
	for i, addr := range c.network.Addrs() {
		primary, err := c.system.isPrimary(ctx, addr)
		if err != nil {
			return 0, err
		}
		if primary {
			found = append(found, i)
		}
	}
	if len(found) != 1 {
		return 0, fmt.Errorf("found %d primaries", len(found))
	}
	return found[0], nil
}

// close removes everything that create has set up, except for the logs.
func (c *cluster) close() error {
	for _, d := range c.disks {
		d.delay(0) // A process cannot exit while it waits for its disk.
	}
	err := c.kill()
	for _, d := range c.disks {
		err = errors.Join(err, d.close())
	}
	if c.network != nil {
		err = errors.Join(err, c.network.Close())
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}
