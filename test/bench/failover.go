package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
)

// What a change of the primary costs clients. A few clients write all the time, each waits for its answer, and goes on at
// once wherever it finds the service again. Time without service is the longest time for which one of them had no
// acknowledged write around the change: that of the unluckiest client. Afterwards every acknowledged write is looked for.

// failoverCase is one kind of change on one system.
type failoverCase struct {
	system, change string
	gaps           []time.Duration // one for each round
	named          []time.Duration // until all nodes named the new primary; none where there is nobody to ask
	acked          int
	lost           int
	refused        int // writes that ended without an acknowledgement
	never          int // changes after which there was no service for failoverLimit
	open           func(ctx context.Context, o options) (failoverSystem, error)
	act            func(ctx context.Context, s failoverSystem) error
	slow           bool // most of it is waiting: several rounds run at the same time
}

// failoverSystem is a running system with a primary that can be changed.
type failoverSystem interface {
	// Ready waits until the system has settled, and returns a client of the service for each writer.
	Ready(ctx context.Context) ([]*failoverClient, error)
	// Mend brings back what a change has ended.
	Mend(ctx context.Context) error
	Stop() error
}

func failoverCases() []*failoverCase {
	cluster, plain := openQuorate(harness.Quorate{Cluster: true}, 3, 3), openQuorate(harness.Quorate{Plain: true}, 3, 0)
	created := openQuorate(harness.Created{Replicas: 1}, 6, 3)
	cases := []*failoverCase{
		{system: "quorate, cluster of three", change: "kill -9", open: cluster, act: killPrimary},
		{system: "quorate, cluster of three", change: "SIGTERM", open: cluster, act: endPrimary},
		{system: "quorate, three masters with replicas", change: "kill -9", open: created, act: killPrimary},
		{system: "quorate, three masters with replicas", change: "SIGTERM", open: created, act: endPrimary},
		{system: "quorate, plain nodes", change: "kill -9", open: plain, act: killPrimary},
		{system: "quorate, plain nodes", change: "SIGTERM", open: plain, act: endPrimary},
		{system: "quorate, plain nodes", change: "FAILOVER", open: plain, act: askFailover},
		{system: "redis with a replica", change: "FAILOVER", open: openRedis(0), act: askFailover},
	}
	for _, after := range []time.Duration{500 * time.Millisecond, 5 * time.Second} {
		system := fmt.Sprintf("redis with Sentinels, %d ms", after.Milliseconds())
		open := openRedis(after)
		cases = append(cases,
			&failoverCase{system: system, change: "SENTINEL FAILOVER", open: open, act: askSentinel, slow: true},
			&failoverCase{system: system, change: "SIGTERM", open: open, act: endPrimary, slow: true},
			&failoverCase{system: system, change: "kill -9", open: open, act: killPrimary, slow: true})
	}
	return cases
}

// slowTogether is how many rounds of slow cases run at the same time.
const slowTogether = 6

// runFailover measures all cases: those that take milliseconds one after the other, and then those that mostly wait
// beside each other.
func runFailover(ctx context.Context, o options, out, progress io.Writer) error {
	var cases []*failoverCase
	for _, c := range failoverCases() {
		if strings.Contains(c.system+" "+c.change, o.only) {
			cases = append(cases, c)
		}
	}
	type outcome struct {
		c     *failoverCase
		round int
		r     failoverRound
		err   error
	}
	outcomes, places := make(chan outcome), make(chan struct{}, slowTogether)
	take := func(got outcome) error {
		if got.err != nil {
			return fmt.Errorf("%s, %s: %w", got.c.system, got.c.change, got.err)
		}
		got.c.add(got.r)
		fmt.Fprintf(progress, "round %d  %-38s %-18s %8.1f ms without service, %.1f until all nodes named the new one\n", got.round+1, got.c.system, got.c.change, millis(got.r.gap), millis(got.r.named))
		return nil
	}
	var running failoverSystem
	var errs []error
	for i, c := range cases {
		if c.slow {
			continue
		}
		if running == nil || cases[i-1].system != c.system {
			if running != nil {
				errs = append(errs, running.Stop())
			}
			fmt.Fprintf(progress, "starting %s\n", c.system)
			var err error
			if running, err = c.open(ctx, o); err != nil {
				return errors.Join(append(errs, err)...)
			}
		}
		for round := range o.rounds {
			r, err := c.round(ctx, running)
			if err = take(outcome{c, round, r, err}); err != nil {
				return errors.Join(append(errs, err, running.Stop())...)
			}
		}
	}
	if running != nil {
		errs = append(errs, running.Stop())
	}
	started := 0
	for _, c := range cases {
		for round := range o.rounds {
			if !c.slow {
				continue
			}
			started++
			go func() { // ends with its round; waited for below
				places <- struct{}{}
				defer func() { <-places }()
				r, err := c.alone(ctx, o)
				outcomes <- outcome{c, round, r, err}
			}()
		}
	}
	for range started {
		errs = append(errs, take(<-outcomes))
	}
	printFailover(out, o, cases)
	return errors.Join(errs...)
}

// alone is a round on a system of its own.
func (c *failoverCase) alone(ctx context.Context, o options) (r failoverRound, err error) {
	if ctx.Err() != nil {
		return r, ctx.Err()
	}
	s, err := c.open(ctx, o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	return c.round(ctx, s)
}

// failoverRound is what one change has cost.
type failoverRound struct {
	gap, named                  time.Duration
	acked, lost, refused, never int
}

const (
	failoverCalm  = 300 * time.Millisecond // before a change
	failoverAfter = 300 * time.Millisecond // after it, once there is service again
	failoverLimit = 30 * time.Second       // until there is service again
)

func (c *failoverCase) round(ctx context.Context, s failoverSystem) (r failoverRound, err error) {
	clients, err := s.Ready(ctx)
	if err != nil {
		return r, err
	}
	w := startWriters(ctx, clients)
	defer w.end()
	if !w.await(ctx, time.Now()) {
		return r, errors.New("no service before the change")
	}
	retry.Sleep(ctx, failoverCalm)
	w.begin()
	names := watchNames(ctx, s)
	defer names.end()
	if err := c.act(ctx, s); err != nil {
		return r, err
	}
	if !w.await(ctx, time.Now()) {
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
		r.gap, r.never = failoverLimit, 1
		return r, nil // Sentinels that haven't agreed try again only after minutes
	}
	retry.Sleep(ctx, failoverAfter)
	w.end()
	r.gap = w.longest()
	if r.named, err = names.wait(); err != nil {
		return r, err
	}
	if r.acked, r.lost, r.refused, err = w.check(ctx); err != nil {
		return r, err
	}
	return r, s.Mend(ctx)
}

func (c *failoverCase) add(r failoverRound) {
	c.gaps = append(c.gaps, r.gap)
	if r.named > 0 {
		c.named = append(c.named, r.named)
	}
	c.acked, c.lost, c.refused, c.never = c.acked+r.acked, c.lost+r.lost, c.refused+r.refused, c.never+r.never
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func printFailover(out io.Writer, o options, cases []*failoverCase) {
	fmt.Fprintf(out, "\ntime without service in ms, %d changes each, %d clients\n", o.rounds, failoverWriters)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "system\tchange\tmedian\tp99\tmax\tall name the new one, median\tmax\tno service for 30 s\tacknowledged\tlost\tnot acknowledged\t")
	for _, c := range cases {
		if len(c.gaps) == 0 {
			continue
		}
		slices.Sort(c.gaps)
		at := func(part float64) float64 { return millis(c.gaps[int(math.Ceil(part*float64(len(c.gaps))))-1]) }
		slices.Sort(c.named)
		named := "-\t-"
		if n := len(c.named); n > 0 {
			named = fmt.Sprintf("%.1f\t%.1f", millis(c.named[(n-1)/2]), millis(c.named[n-1]))
		}
		fmt.Fprintf(w, "%s\t%s\t%.1f\t%.1f\t%.1f\t%s\t%d\t%d\t%d\t%d\t\n", c.system, c.change, at(0.5), at(0.99), at(1), named, c.never, c.acked, c.lost, c.refused)
	}
	_ = w.Flush() // as the lines above
}
