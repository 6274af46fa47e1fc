package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// -transfers measures transactions over two groups of a server in plain mode: MULTI, a DECRBY at an account of one group, an INCRBY at one of the
// other, EXEC. Beside them stand the same transactions with both accounts in one group, and all the time a few other clients read and write
// single keys. All clients are spread over the nodes.

const (
	transferAccounts = 10_000 // in each group
	bystanders       = 10     // of the other clients, half of which only read, and half only write
	transferTimeout  = 10 * time.Second
)

// transferLoad is a part of the measurement.
type transferLoad struct {
	clients int
	apart   bool // the accounts lie in two groups
}

var transferLoads = []transferLoad{{}, {1, false}, {1, true}, {50, false}, {50, true}, {200, false}, {200, true}}

func (l transferLoad) String() string {
	switch {
	case l.clients == 0:
		return "none"
	case l.apart:
		return "between two groups"
	}
	return "in one group"
}

// transferSample is what one load gave in one round.
type transferSample struct{ transfers, reads, writes sample }

func runTransfers(ctx context.Context, o options, out, progress io.Writer) (err error) {
	c, err := harness.Start(ctx, harness.Options{Dir: o.dir, Kind: harness.Quorate{Plain: true}, Args: []string{"--appendfsync", "always", "--save", ""}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	if err := c.Divide(ctx, 2); err != nil {
		return err
	}
	accounts, err := accountsOf(ctx, c)
	if err != nil {
		return err
	}
	all := make([]*result, 3*len(transferLoads))
	for i := range all {
		all[i] = &result{}
	}
	for round := range o.settle + o.rounds {
		for k := range transferLoads {
			at := (k + round) % len(transferLoads)
			s, err := transferLoads[at].run(ctx, c, accounts, o.window)
			if err != nil {
				return fmt.Errorf("%d clients, transfers %s: %w", transferLoads[at].clients, transferLoads[at], err)
			}
			if round < o.settle {
				continue
			}
			fmt.Fprintf(progress, "round %d  %3d clients, %-20s %7.0f transfers/s\n", round-o.settle+1, transferLoads[at].clients, transferLoads[at], s.transfers.OpsPerSecond)
			for i, part := range []sample{s.transfers, s.reads, s.writes} {
				all[3*at+i].Rounds = append(all[3*at+i].Rounds, part)
			}
		}
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "transfers\tclients\ttransfers/s\tp50 ms\tp99 ms\tothers: GET/s\tp50 ms\tp99 ms\tSET/s\tp50 ms\tp99 ms\t\n")
	for i, l := range transferLoads {
		fmt.Fprintf(w, "%s\t%d\t", l, l.clients)
		for _, r := range all[3*i : 3*i+3] {
			r.summarise()
			fmt.Fprintf(w, "%.0f\t%.2f\t%.1f\t", r.Median.OpsPerSecond, r.Median.P50Ms, r.Median.P99Ms)
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}

// accountsOf returns the names of accounts by group, all of which exist.
func accountsOf(ctx context.Context, c *harness.Cluster) (names [2][]string, err error) {
	of, err := harness.Shards(ctx, c.Addr(0))
	if err != nil {
		return names, err
	}
	conn, err := wire.Dial(ctx, c.Addr(0), transferTimeout)
	if err != nil {
		return names, err
	}
	defer conn.Close()
	for n := 0; len(names[0]) < transferAccounts || len(names[1]) < transferAccounts; n++ {
		name := fmt.Sprint("account:", n)
		group := min(of[hashslot.Of([]byte(name))]-of[0], 1) // slot 0 stays with the first
		if len(names[group]) < transferAccounts {
			names[group] = append(names[group], name)
		}
	}
	for _, group := range names {
		for at := 0; at < len(group); at += 1000 {
			part := group[at:min(at+1000, len(group))]
			for _, name := range part {
				conn.Send("SET", name, "1000000")
			}
			if err := conn.Flush(); err != nil {
				return names, err
			}
			for range part {
				if r, err := conn.Receive(); err != nil || r.IsError() {
					return names, fmt.Errorf("SET: %s, %w", r.Str, err)
				}
			}
		}
	}
	return names, nil
}

// transferWorker is one client, and what it has measured.
type transferWorker struct {
	conn *wire.Conn
	next func(r *rand.Rand) // sends its next commands
	last int                // the number of their replies, of which the last counts
	hist histogram
	err  error
}

// run has the clients work, and returns what they have measured.
func (l transferLoad) run(ctx context.Context, c *harness.Cluster, accounts [2][]string, window time.Duration) (s transferSample, err error) {
	var workers [3][]*transferWorker // as in transferSample
	dial := func(kind int, replies int, next func(*wire.Conn, *rand.Rand)) {
		conn, failed := wire.Dial(ctx, c.Addr(len(workers[kind])%c.Len()), transferTimeout)
		if err = errors.Join(err, failed); failed == nil {
			workers[kind] = append(workers[kind], &transferWorker{conn: conn, last: replies, next: func(r *rand.Rand) { next(conn, r) }})
		}
	}
	defer func() {
		for _, kind := range workers {
			for _, w := range kind {
				err = errors.Join(err, w.conn.Close())
			}
		}
	}()
	pick := func(r *rand.Rand, group int) string { return accounts[group][r.IntN(transferAccounts)] }
	for range l.clients {
		dial(0, 4, func(conn *wire.Conn, r *rand.Rand) {
			from := r.IntN(2)
			to := from
			if l.apart {
				to = 1 - from
			}
			conn.Send("MULTI")
			conn.Send("DECRBY", pick(r, from), "1")
			conn.Send("INCRBY", pick(r, to), "1")
			conn.Send("EXEC")
		})
	}
	for range bystanders / 2 {
		dial(1, 1, func(conn *wire.Conn, r *rand.Rand) { conn.Send("GET", pick(r, r.IntN(2))) })
		dial(2, 1, func(conn *wire.Conn, r *rand.Rand) {
			conn.Send("SET", fmt.Sprint("other:", r.IntN(transferAccounts)), "value")
		})
	}
	if err != nil {
		return s, err
	}
	of, err := measureWorkers(ctx, window, workers[:])
	return transferSample{of[0], of[1], of[2]}, err
}

// measureWorkers has clients of several kinds work at the same time, and returns what those of each have measured.
func measureWorkers(ctx context.Context, window time.Duration, workers [][]*transferWorker) (of []sample, err error) {
	var phase atomic.Int32
	var all sync.WaitGroup
	for _, kind := range workers {
		for _, w := range kind {
			all.Go(func() { w.run(&phase) }) // ends with phaseStop, or an error
		}
	}
	retry.Sleep(ctx, min(500*time.Millisecond, window/2))
	began := time.Now()
	phase.Store(phaseMeasure)
	retry.Sleep(ctx, window)
	phase.Store(phaseStop)
	elapsed := time.Since(began)
	all.Wait()
	for _, kind := range workers {
		var hist histogram
		for _, w := range kind {
			hist.add(&w.hist)
			err = errors.Join(err, w.err)
		}
		of = append(of, sample{OpsPerSecond: float64(hist.total) / elapsed.Seconds(), P50Ms: millis(hist.quantile(.5)), P99Ms: millis(hist.quantile(.99))})
	}
	return of, errors.Join(err, ctx.Err())
}

func (w *transferWorker) run(phase *atomic.Int32) {
	r := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	for w.err == nil {
		began := time.Now()
		w.next(r)
		if w.err = w.conn.Flush(); w.err != nil {
			return
		}
		for range w.last {
			reply, err := w.conn.Receive()
			if err == nil && reply.IsError() {
				err = errors.New(string(reply.Str))
			}
			w.err = errors.Join(w.err, err)
		}
		switch phase.Load() {
		case phaseMeasure:
			w.hist.record(time.Since(began))
		case phaseStop:
			return
		}
	}
}
