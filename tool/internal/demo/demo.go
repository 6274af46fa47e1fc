// Package demo shows that a failover loses no acknowledged write. It starts three nodes, kills the
// primary under load, restarts it, and reads every acknowledged write back.
package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// DefaultDuration is how long the clients write if Options.Duration is zero.
const DefaultDuration = 12 * time.Second

const (
	// maxDuration bounds the memory and disk space that the demo uses.
	maxDuration = 5 * time.Minute
	// stepTimeout limits each wait for the nodes. Each takes about a second on an idle machine,
	// but can take over 30 seconds on an overloaded one.
	stepTimeout = 2 * time.Minute
	// refreshInterval is the time between two polls of the nodes.
	refreshInterval = 100 * time.Millisecond
)

// Options configure a demo. The zero value selects the defaults.
type Options struct {
	// Duration is how long the clients write: a third before the kill, a third while the node is
	// down, and a third after it has rejoined.
	Duration time.Duration
	// Port is the first of three consecutive client ports. Zero selects free ports.
	Port int
	// Program is the server's executable. The default is the running program.
	Program string
}

// Run runs the demo and reports its progress to out, in place if out is a terminal. It returns an
// error if an acknowledged write was lost or the demo could not finish.
//
// Run stops early if ctx ends, the process receives SIGHUP, or out fails. It always stops the nodes
// and deletes their files before it returns.
func Run(ctx context.Context, o Options, out io.Writer) error {
	if err := o.complete(); err != nil {
		return err
	}
	ctx, release := catchSignals(ctx)
	defer release()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	screen := newDisplay(out, cancel)

	c, err := newCluster(o.Program, o.Port)
	if err != nil {
		return err
	}
	d := &demo{cluster: c, screen: screen, phase: o.Duration / 3, began: time.Now()}
	err = d.run(ctx)
	screen.clear()
	if ctx.Err() != nil {
		err = context.Cause(ctx) // Any other error is a consequence of the interruption.
	}
	if failure, ok := errors.AsType[nodeError](err); ok {
		screen.print(failure.log)
	}
	if closeErr := c.close(); closeErr != nil {
		return errors.Join(err, closeErr)
	}
	screen.print("Stopped the nodes and deleted " + c.dir)
	return cmp.Or(err, screen.err)
}

// complete validates the options and fills in the defaults.
func (o *Options) complete() (err error) {
	if o.Duration < 0 || o.Duration > maxDuration {
		return fmt.Errorf("invalid duration %v: choose one between 0s and %v", o.Duration, maxDuration)
	}
	if o.Port < 0 || o.Port > maxPort {
		return fmt.Errorf("invalid port %d: choose one between 1 and %d", o.Port, maxPort)
	}
	o.Duration = cmp.Or(o.Duration, DefaultDuration)
	if o.Program == "" {
		if o.Program, err = os.Executable(); err != nil {
			return fmt.Errorf("cannot find the quorate executable: %w", err)
		}
	}
	return nil
}

// catchSignals keeps SIGHUP and SIGPIPE from ending the process before it has cleaned up. SIGHUP
// cancels the returned context, unless it is ignored as under nohup. SIGPIPE does not, because a
// write to the killed node raises it too: a closed output shows up as a write error instead.
func catchSignals(ctx context.Context) (_ context.Context, release func()) {
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	stop := func() {}
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
	}
	return ctx, func() {
		stop()
		signal.Stop(pipe)
	}
}

// demo is the state of one run.
type demo struct {
	cluster *cluster
	screen  *display
	load    *load // nil until the clients start
	phase   time.Duration
	began   time.Time
}

// run performs the steps of the demo.
func (d *demo) run(ctx context.Context) error {
	d.screen.print("Quorate demo: kill the primary under load, then check every acknowledged write.")
	d.screen.print("")
	d.event("Starting %d nodes in %s", nodeCount, d.cluster.dir)
	for _, n := range d.cluster.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	if err := d.await(ctx, "the nodes to start", d.cluster.healthy); err != nil {
		return err
	}
	d.event("The primary is %s. Writing from %d clients", d.cluster.primary(), clientCount)
	d.load = startLoad(ctx, d.cluster.addrs())
	defer d.load.stop()
	if err := d.write(ctx); err != nil {
		return err
	}
	if err := d.failOver(ctx); err != nil {
		return err
	}
	d.load.stop()
	return d.verify(ctx)
}

// failOver kills the primary and restarts it, while the clients keep writing.
func (d *demo) failOver(ctx context.Context) error {
	if err := d.await(ctx, "a primary", d.cluster.healthy); err != nil {
		return err
	}
	victim := d.cluster.primary()
	d.load.measurePause(victim.signalKill)
	victim.kill()
	d.event("Killed the primary, %s, with SIGKILL", victim)
	resumed := func() bool { return d.load.progress().pause > 0 && d.cluster.primary() != nil }
	if err := d.await(ctx, "a new primary", resumed); err != nil {
		return err
	}
	d.event("The new primary is %s. Writes resumed after %s", d.cluster.primary(),
		milliseconds(d.load.progress().pause))
	if err := d.write(ctx); err != nil {
		return err
	}

	d.event("Restarting %s", victim)
	if err := victim.start(); err != nil {
		return err
	}
	if err := d.await(ctx, victim.String()+" to rejoin", d.cluster.healthy); err != nil {
		return err
	}
	d.event("All %d nodes are up to date again", nodeCount)
	return d.write(ctx)
}

// verify reads every acknowledged write back through each node, and prints the result.
func (d *demo) verify(ctx context.Context) error {
	d.screen.clear()
	writes := d.load.acknowledged()
	d.event("Reading every acknowledged write back through each node")
	var readers []reader
	for _, n := range d.cluster.nodes {
		readers = append(readers, n.read)
	}
	losses, err := check(ctx, writes, readers)
	if err != nil {
		return err
	}
	return report(d.screen, d.load.progress(), losses)
}

// write lets the clients write for one phase, and until they have made progress in it.
func (d *demo) write(ctx context.Context) error {
	before, end := d.load.progress().acknowledged, time.Now().Add(d.phase)
	return d.awaitUntil(ctx, end.Add(stepTimeout), "an acknowledged write", func() bool {
		return time.Now().After(end) && d.load.progress().acknowledged > before
	})
}

// await is awaitUntil with the timeout of one step.
func (d *demo) await(ctx context.Context, what string, done func() bool) error {
	return d.awaitUntil(ctx, time.Now().Add(stepTimeout), what, done)
}

// awaitUntil polls the nodes and updates the display until done returns true. It fails if the
// deadline passes or a node exits unexpectedly.
func (d *demo) awaitUntil(ctx context.Context, deadline time.Time, what string, done func() bool) error {
	for {
		if err := d.cluster.poll(ctx); err != nil {
			return err
		}
		if d.load != nil {
			d.screen.update(time.Since(d.began), d.cluster.nodes, d.load.progress())
		}
		if done() {
			return nil
		}
		if time.Now().After(deadline) {
			return nodeError{fmt.Errorf("timed out after %v waiting for %s", stepTimeout, what), d.cluster.logs()}
		}
		if !retry.Sleep(ctx, refreshInterval) {
			return ctx.Err()
		}
	}
}

// event prints a step of the demo with the time since its start.
func (d *demo) event(format string, args ...any) {
	d.screen.print(stamp(time.Since(d.began)) + fmt.Sprintf(format, args...))
}
