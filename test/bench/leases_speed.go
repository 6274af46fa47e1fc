package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

const leasesPerClient = 20

// leaseCell is the load for both SET and renewals.
var leaseCell = cell{kind: "set", clients: leaseClients, pipeline: 1, size: valueBytes}

// leaseRound is the result of one round on one target.
type leaseRound struct {
	handoverMs, handoverEntries    float64
	renewals, sets, setsWithLeases float64 // per second
}

var leaseRows = []struct {
	name     string
	decimals int
	value    func(leaseRound) float64
}{
	{fmt.Sprintf("handover with %d waiters, p50 ms", lockWaiters), 3, func(r leaseRound) float64 { return r.handoverMs }},
	{"log entries per handover", 2, func(r leaseRound) float64 { return r.handoverEntries }},
	{"renewals/s", 0, func(r leaseRound) float64 { return r.renewals }},
	{"SET/s without leases", 0, func(r leaseRound) float64 { return r.sets }},
	{fmt.Sprintf("SET/s with %d leases", leaseClients*leasesPerClient), 0, func(r leaseRound) float64 { return r.setsWithLeases }},
	{"renewals / SET without leases", 2, func(r leaseRound) float64 { return r.renewals / r.sets }},
	{"SET with / without leases", 2, func(r leaseRound) float64 { return r.setsWithLeases / r.sets }},
}

func runLeaseSpeed(ctx context.Context, o options, out, progress io.Writer) (err error) {
	running, err := startAll(ctx, o.targets, progress)
	defer func() { err = errors.Join(err, stopAll(running)) }()
	if err != nil {
		return err
	}
	var roundTrips []*result
	for _, t := range running {
		if _, err := settledLeader(ctx, t.(leaseTarget)); err != nil {
			return fmt.Errorf("%s: %w", t.Name(), err)
		}
		roundTrip, err := t.RoundTrip()
		if err = errors.Join(err, fillAll(ctx, t, []cell{leaseCell}, progress)); err != nil {
			return fmt.Errorf("%s: %w", t.Name(), err)
		}
		roundTrips = append(roundTrips, &result{Target: t.Name(), RoundTripMs: micros(roundTrip) / 1e3})
	}
	rounds := map[target][]leaseRound{}
	for round := range o.settle + o.rounds {
		for k := range running {
			t := running[(k+round)%len(running)]
			r, err := measureLeaseRound(ctx, o, t.(leaseTarget), round%2 == 1)
			if err != nil {
				return fmt.Errorf("%s: %w", t.Name(), err)
			}
			if round >= o.settle {
				fmt.Fprintf(progress, "round %d  %-12s handover %.3f ms, %.0f renewals/s, %.0f SET/s, %.0f with leases\n",
					round-o.settle+1, t.Name(), r.handoverMs, r.renewals, r.sets, r.setsWithLeases)
				rounds[t] = append(rounds[t], r)
			}
		}
	}
	if o.delay > 0 {
		printRoundTrips(out, o.delay, roundTrips)
	}
	fmt.Fprintf(out, "%d round(s) of %v; medians; throughput with %d clients\n\n", o.rounds, o.window, leaseClients)
	return printLeaseSpeed(out, running, rounds)
}

func printLeaseSpeed(out io.Writer, targets []target, rounds map[target][]leaseRound) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "\t%s\t", targets[0].Name())
	for _, t := range targets[1:] {
		fmt.Fprintf(w, "%s\t%s/peer\t", t.Name(), targets[0].Name())
	}
	for _, row := range leaseRows {
		of := func(t target) float64 {
			var all []float64
			for _, r := range rounds[t] {
				all = append(all, row.value(r))
			}
			return median(all)
		}
		fmt.Fprintf(w, "\n%s\t%.*f\t", row.name, row.decimals, of(targets[0]))
		for _, t := range targets[1:] {
			fmt.Fprintf(w, "%.*f\t%.2f\t", row.decimals, of(t), of(targets[0])/of(t))
		}
	}
	fmt.Fprint(w, "\n\n")
	return w.Flush()
}

// roundTTL is long enough that no lease expires during a round.
func (o *options) roundTTL() time.Duration { return leaseTimeout + 4*(o.warmup+o.window) }

// measureLeaseRound takes each measurement once. Rounds alternate their order, so that a drift in
// the machine's speed does not bias the ratios.
func measureLeaseRound(ctx context.Context, o options, t leaseTarget, reversed bool) (r leaseRound, err error) {
	ctx, cancel := context.WithTimeout(ctx, o.roundTTL())
	defer cancel()
	clients := make([]*renewer, leaseClients)
	rate := func(t target, result *float64) func() error {
		return func() error {
			s, err := runCell(ctx, t, leaseCell, o.warmup, o.window)
			if *result = s.OpsPerSecond; err == nil && s.Failed > 0 {
				err = fmt.Errorf("%d commands failed: %s", s.Failed, s.Failure)
			}
			return err
		}
	}
	grant := func() error {
		return inParallel(len(clients), cancel, func(i int) (err error) {
			clients[i], err = newRenewer(ctx, t, i*leasesPerClient, o.roundTTL())
			return err
		})
	}
	revoke := func() error {
		return inParallel(len(clients), cancel, func(i int) error { return clients[i].revokeAll() })
	}
	handover := func() (err error) {
		r.handoverMs, r.handoverEntries, err = measureHandover(ctx, o, t, clients, cancel)
		return err
	}
	without, with, renew := rate(t, &r.sets), rate(t, &r.setsWithLeases), rate(renewingTarget{t, clients}, &r.renewals)
	steps := []func() error{without, grant, with, renew, handover, revoke}
	if reversed {
		steps = []func() error{grant, handover, renew, with, revoke, without}
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return r, err
		}
	}
	return r, nil
}

// renewingTarget lets runCell measure renewals in place of writes.
type renewingTarget struct {
	target
	clients []*renewer
}

func (t renewingTarget) Dial(_ context.Context, i int) (client, error) { return t.clients[i], nil }

// renewer is a client whose keys are its leases. Its connection lasts until the round ends.
type renewer struct {
	leaseClient
	leases [leasesPerClient]lease
}

func newRenewer(ctx context.Context, t leaseTarget, firstNumber int, ttl time.Duration) (*renewer, error) {
	conn, err := dialLeader(ctx, t)
	c := &renewer{leaseClient: conn}
	for i := 0; err == nil && i < len(c.leases); i++ {
		c.leases[i], err = c.grant(firstNumber+i, ttl)
	}
	return c, err
}

func (c *renewer) Use(*dataset)    {}
func (c *renewer) Keys() int       { return len(c.leases) }
func (c *renewer) Failure() string { return "a lease has ended" }
func (c *renewer) Close() error    { return nil }

func (c *renewer) Do(batch []op) (failed int, err error) {
	for _, o := range batch {
		renewed, err := c.renew(c.leases[o.key])
		if err != nil {
			return failed, err
		}
		if !renewed {
			failed++
		}
	}
	return failed, nil
}

func (c *renewer) revokeAll() error {
	for _, l := range c.leases {
		if err := c.revoke(l); err != nil {
			return err
		}
	}
	return nil
}
