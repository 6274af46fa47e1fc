package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"
)

// World is the servers of a run: one cluster, or one for each region. They share a network, so that links between regions can be harmed like any other.
type World struct {
	net     Network
	regions []*Nodes
	history *History
	active  string // see Plan

	home   atomic.Pointer[int] // the region where reads are linearizable, anew whenever that is in doubt; nil: it is
	waits  []func()            // for what goes on beside a fault, before it is healed
	mends  []func() error      // what is left to do when it is
	backup map[int]string      // a directory, by region
}

// part is the machines of one region.
type part struct {
	Network
	first, n int
}

func (p part) Addrs() []string { return p.Network.Addrs()[p.first : p.first+p.n] }

func (p part) Command(i int, binary string, args []string) (string, []string) {
	return p.Network.Command(p.first+i, binary, args)
}

func (p part) Lose(from, to, percent int) error {
	return p.Network.Lose(p.first+from, p.first+to, percent)
}

func (p part) Slow(i int) error { return p.Network.Slow(p.first + i) }

func (p part) RoundTrip(a, b int) (time.Duration, error) {
	return p.Network.RoundTrip(p.first+a, p.first+b)
}

// startWorld starts the servers of a plan with their files in dir.
func startWorld(dir, binary string, plan *Plan) (*World, error) {
	regions := max(plan.Regions, 1)
	network, err := newNetwork(regions*plan.machines(), plan.Delay)
	if err != nil {
		return nil, err
	}
	w := &World{net: network, active: plan.Active, backup: map[int]string{}}
	for i := range regions {
		its := dir
		if regions > 1 {
			its = filepath.Join(dir, regionName(i))
		}
		nodes, err := startNodes(part{network, i * plan.machines(), plan.machines()}, its, binary, plan)
		if err != nil {
			return nil, errors.Join(err, w.stop())
		}
		w.regions = append(w.regions, nodes)
	}
	return w, nil
}

func (w *World) stop() error { return errors.Join(w.each((*Nodes).stop), w.net.Close()) }

// each does something with all regions, also if it fails with one.
func (w *World) each(do func(*Nodes) error) error {
	var errs []error
	for i, n := range w.regions {
		err := do(n)
		if err != nil && len(w.regions) > 1 {
			err = fmt.Errorf("%s: %w", regionName(i), err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// form has the servers become what the plan says, and begins the history.
func (w *World) form(plan *Plan) error {
	shards := plan.Shards
	err := w.each(func(n *Nodes) error {
		if err := n.join(); err != nil {
			return fmt.Errorf("the servers don't become one: %w", err)
		}
		if err := n.complete(healTime); err != nil {
			return fmt.Errorf("the servers don't start: %w", err)
		}
		if err := n.divide(shards); err != nil {
			return fmt.Errorf("the servers don't divide their keys: %w", err)
		}
		shards = shards%3 + 1 // each region has its own number
		return nil
	})
	if err == nil && plan.Regions > 1 {
		err = w.meet(plan)
	}
	if err != nil {
		return err
	}
	if plan.Delay > 0 && len(w.net.Addrs()) > 1 {
		roundTrip, err := w.net.RoundTrip(0, 1)
		if err != nil {
			return err
		}
		w.note("measured round trip between nodes: %v", roundTrip.Round(time.Microsecond))
	}
	w.history = NewHistory()
	for _, n := range w.regions {
		n.watch, n.now = n.watchClusters(), w.history.Now
	}
	return nil
}

// begin begins one event of a fault.
func (w *World) begin(e Event) error {
	kind := faultNamed(e.Kind)
	if kind.between != nil {
		return kind.between(w, e)
	}
	n := w.regions[e.Region]
	e.Node = n.nth(e.Node)
	return kind.begin(n, e)
}

// heal ends all faults but lost data.
func (w *World) heal() error {
	for _, wait := range w.waits {
		wait()
	}
	err := w.each((*Nodes).heal)
	for _, mend := range w.mends {
		if err == nil {
			err = mend()
		}
	}
	w.waits, w.mends = nil, nil
	return err
}

func (w *World) complete() error {
	return w.each(func(n *Nodes) error { return n.complete(healTime) })
}

// until waits until nothing is in the way any more.
func (w *World) until(limit time.Duration, incomplete func() error) error {
	var crashed error
	err := w.regions[0].until(limit, func() error {
		if crashed = w.each((*Nodes).crashes); crashed != nil {
			return nil
		}
		return incomplete()
	})
	return errors.Join(crashed, err)
}

// report returns what the nodes have noted, and the times in which clocks were wrong.
func (w *World) report() (notes []string, times groupTimes) {
	for _, n := range w.regions {
		notes, times = append(notes, n.notes...), append(times, n.times...)
	}
	return notes, times
}

func (w *World) note(format string, args ...any) {
	w.regions[0].notes = append(w.regions[0].notes, fmt.Sprintf(format, args...))
}
