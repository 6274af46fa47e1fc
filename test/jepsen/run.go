package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/poll"
)

const (
	clientTimeout = time.Second
	lentTime      = 20 * time.Second // for keys to be back with their groups when nobody wants them any more
	healTime      = 90 * time.Second // for a cluster to be whole again on a busy machine
	// Below these the run proves nothing: acknowledged operations a second before the first fault, and in all.
	leastBefore = 20
	leastInAll  = 10
)

var errInvalid = errors.New("too little traffic: the run proves nothing")

// Result is what is kept of a run.
type Result struct {
	Plan    string              `json:"plan"`
	Made    string              `json:"made"` // with the mode, as in "plain, replicaof"
	Seconds float64             `json:"seconds"`
	OK      int                 `json:"ok"`
	Failed  int                 `json:"failed"`
	Unknown int                 `json:"unknown"`
	Anomaly string              `json:"anomaly,omitempty"`
	Invalid bool                `json:"invalid,omitempty"`
	Outages map[string][]Outage `json:"outages"` // by kind of fault
	Notes   []string            `json:"notes,omitempty"`

	unformed bool // The cluster did not form, although no node crashed.
}

// execute runs a plan in dir, which keeps the plan, the history and the nodes' logs. An error means that the run found an
// anomaly, or is invalid.
func execute(plan Plan, dir string) (Result, error) {
	result := Result{Plan: plan.String(), Made: plan.mode() + ", " + plan.Made}
	if err := errors.Join(os.MkdirAll(dir, 0o755), plan.write(filepath.Join(dir, "plan.json"))); err != nil {
		return result, err
	}
	binary, err := server(&plan)
	if err != nil {
		return result, err
	}
	w, err := startWorld(dir, binary, &plan)
	if err != nil {
		return result, err
	}
	clean := sync.OnceFunc(func() {
		if err := w.stop(); err != nil {
			fmt.Fprintln(os.Stderr, "clean up:", err)
		}
	})
	defer clean()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer close(signals)
	defer signal.Stop(signals)
	// Ends with the run, or the program with it.
	go func() {
		if s, open := <-signals; open {
			clean()
			fmt.Fprintln(os.Stderr, s)
			os.Exit(1)
		}
	}()
	if err := w.form(&plan); err != nil {
		result.unformed = w.each(func(n *Nodes) error {
			return errors.Join(n.crashes(), n.twoLeaders(), n.kill())
		}) == nil
		return result, err
	}
	history := w.history
	faults, err := work(plan, w)
	violation := w.each(func(n *Nodes) error { return errors.Join(n.watch.end(), n.twoLeaders()) })
	ops := history.Ops()
	notes, times := w.report()
	times.mark(ops)
	result.Seconds = time.Duration(history.Now()).Seconds()
	result.OK, result.Failed, result.Unknown = count(ops, OK), count(ops, Failed), count(ops, Unknown)
	result.Outages, result.Notes = outages(ops, faults), notes
	err = errors.Join(err, writeHistory(filepath.Join(dir, "history.jsonl"), ops))
	result.Invalid = errors.Is(err, errInvalid)
	// What the nodes and the history say comes first: it may explain why the nodes are in a bad state.
	if anomaly := errors.Join(violation, workloads[plan.Workload]().Check(ops)); anomaly != nil {
		result.Invalid = false
		err = errors.Join(anomaly, err)
	}
	if coverage := workloads[plan.Workload]().Coverage; err == nil && coverage != nil {
		summary, enough := coverage(ops)
		result.Notes = append(result.Notes, summary)
		if !enough {
			result.Invalid, err = true, fmt.Errorf("%w: %s", errInvalid, summary)
		}
	}
	if err != nil && !result.Invalid {
		result.Anomaly = err.Error()
		title, _, _ := strings.Cut(result.Anomaly, "\n")
		err = errors.Join(err, writePicture(filepath.Join(dir, "picture.svg"), title, ops, faults))
	}
	return result, err
}

// client returns a new one for a region. Those with a negative number prepare a run, or read at its end.
func (w *World) client(plan *Plan, region, id int) *Client {
	nodes, r := w.regions[region], rand.New(rand.NewPCG(plan.Seed, uint64(id)+100))
	return &Client{id: id, region: region, addrs: nodes.addrs, member: nodes.member, timeout: clientTimeout, stale: plan.Stale, history: w.history, r: r,
		asks: !plan.Cluster && plan.Made != madeReplicaOf && id%3 == 2, spreads: (plan.Shards > 1 || plan.Regions > 1 || plan.CrossSlot) && !plan.Together, at: max(id, 0) % len(nodes.addrs)}
}

// work has clients work while faults come and go, and returns these with their times.
func work(plan Plan, world *World) ([]span, error) {
	w := workloads[plan.Workload]()
	if w.First != nil {
		if err := errors.Join(insist(world.client(&plan, 0, -1), w.First(), nil), world.equal()); err != nil {
			return nil, err
		}
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var clients sync.WaitGroup
	var actors []*actor
	for id := range plan.Clients {
		c := &resident{w: world, own: id % len(world.regions)}
		for region := range world.regions {
			c.clients = append(c.clients, world.client(&plan, region, id))
			c.clients[region].timeout = cmp.Or(w.Timeout, clientTimeout)
		}
		a := &actor{id: id, plan: &plan, client: c, r: c.clients[c.own].r, pause: cmp.Or(plan.Pause, usualPause), done: ctx.Done()}
		actors = append(actors, a)
		// Ends with ctx; waited for below.
		clients.Go(func() {
			defer c.close()
			for a.running() {
				a.turn(&w)
			}
		})
	}
	end := func() {}
	if nodes := world.regions[plan.Seed%uint64(len(world.regions))]; plan.Moving {
		m := nodes.move(plan.Seed)
		end = func() { m.end(nodes) }
	}
	spans, err := disturb(plan, world)
	stop()
	clients.Wait()
	end()
	if w.Annotate != nil {
		for _, o := range w.Annotate(&plan, spans) {
			world.history.Add(o)
		}
	}
	// An invalid run may be repeated, so it must pass the final checks first.
	var invalid error
	if errors.Is(err, errInvalid) {
		invalid, err = err, nil
	}
	if err = errors.Join(err, world.heal()); err == nil && w.Finish != nil {
		if err = world.complete(); err == nil {
			err = w.Finish(actors)
		}
		for _, a := range actors {
			a.client.close()
		}
	}
	if err == nil {
		err = conclude(&plan, world, w.Last(world.history.Ops()), w.Settled)
	}
	err = cmp.Or(err, invalid)
	if n := count(world.history.Ops(), OK); err == nil && float64(n) < leastInAll*plan.Time.Seconds() {
		err = fmt.Errorf("%w: only %d operations in %v", errInvalid, n, plan.Time)
	}
	return spans, err
}

// conclude waits until all is whole, has each node answer the last reads, and compares the replicas.
func conclude(plan *Plan, w *World, last [][]Step, settled func(Op) error) error {
	err := w.complete()
	if err == nil && (plan.Moving || plan.Regions > 1) {
		err = w.each(func(n *Nodes) error { return n.until(healTime, n.movesOver) })
	}
	_, wrongClocks := w.report()
	for region, nodes := range w.regions {
		if err == nil {
			err = w.equal() // for each anew: the last operations of some workloads write
		}
		if home := w.home.Load(); len(wrongClocks) > 0 && home != nil && *home != region { // a copy hides what is over by its own time
			continue
		}
		for i := range nodes.addrs {
			if err == nil && nodes.member[i].Load() {
				c := w.client(plan, region, -2-i-region*len(nodes.addrs))
				c.at = i
				err = insist(c, last, settled)
			}
		}
	}
	if err == nil && (plan.Shards > 1 || plan.Regions > 1 || plan.CrossSlot) {
		err = w.each(func(n *Nodes) error { return n.until(lentTime, n.nothingLent) })
	}
	if err == nil {
		err = w.each(func(n *Nodes) error { return n.agree(20 * time.Second) })
	}
	return err
}

// disturb makes the plan's faults, one after the other, for the plan's time.
func disturb(plan Plan, w *World) (spans []span, err error) {
	history := w.history
	for i, f := range plan.Faults {
		if time.Duration(history.Now()) > plan.Time {
			return spans, nil
		}
		time.Sleep(f.After)
		if n := count(history.Ops(), OK); i == 0 && float64(n) < leastBefore*f.After.Seconds() {
			return spans, fmt.Errorf("%w: only %d operations in the %v before the first fault", errInvalid, n, f.After)
		}
		spans = append(spans, span{name: f.Name(), from: history.Now()})
		heavy := false
		for _, e := range f.Events {
			heavy = heavy || faultNamed(e.Kind).loses
			if err := w.begin(e); err != nil {
				return spans, fmt.Errorf("%s: %w", e.Kind, err)
			}
		}
		w.endure(f.For, &spans[len(spans)-1])
		if err := w.heal(); err != nil {
			return spans, fmt.Errorf("after %s: %w", f.Name(), err)
		}
		if heavy {
			if err := w.complete(); err != nil {
				return spans, fmt.Errorf("after %s: %w", f.Name(), err)
			}
		}
		spans[len(spans)-1].to = history.Now()
	}
	if rest := plan.Time - time.Duration(history.Now()); rest > 0 {
		time.Sleep(rest)
	}
	return spans, nil
}

// insist does each operation until it is known to have been done, and settled, if not nil,
// accepts its reply. The operations must be safe to repeat.
func insist(c *Client, operations [][]Step, settled func(Op) error) error {
	defer c.close()
	for _, steps := range operations {
		home := c.at
		err := poll.Until(context.Background(), 30*time.Second, func() error {
			o := c.Do(context.Background(), append([]Step(nil), steps...))
			if o.Outcome == OK && settled != nil {
				return settled(o)
			}
			if o.Outcome == OK {
				return nil
			}
			c.close()
			c.at = home
			return fmt.Errorf("without faults, and no answer: %s", o.Error)
		})
		if err != nil {
			return err
		}
		if c.at != home { // it was sent elsewhere
			c.close()
			c.at = home
		}
	}
	return nil
}
