package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// -regions measures what it costs to be a region: writes without regions, at a home and through a copy, how late the copy is meanwhile, and memory.

var regionShapes = []shape{
	shapes[0], shapes[2],
	{"lists of 5 elements", 1e6, []string{"RPUSH list:{k} a-{k} b-{k} c-{k} d-{k} e-{k}"}, 1},
	{"sets of 5 members", 1e6, []string{"SADD set:{k} a-{k} b-{k} c-{k} d-{k} e-{k}"}, 1},
	shapes[3],
	{"streams of one entry", 1e6, []string{"XADD stream:{k} * name user-{k}"}, 1},
}

func asRegion(name string, more ...string) []string {
	return append([]string{"--quorate-region", name, "--quorate-region-secret", "only for measuring"}, more...)
}

func runRegions(ctx context.Context, o options, out, progress io.Writer) error {
	if err := regionWrites(ctx, o, out); err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "bytes a key, resident\twithout regions\ta region\t\n")
	for _, s := range regionShapes {
		if !strings.Contains(s.name, o.only) {
			continue
		}
		s.items = o.memoryKeys
		fmt.Fprintf(progress, "memory: %s\n", s.name)
		var got [2]occupied
		var errs [2]error
		var wg sync.WaitGroup
		for i, args := range [][]string{nil, asRegion("eu")} {
			wg.Go(func() { got[i], errs[i] = occupy(ctx, harness.Quorate{}, s, o.dir, args...) }) // waited for below
		}
		wg.Wait()
		if err := errors.Join(errs[:]...); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t\n", s.name, got[0].Rest/int64(s.items), got[1].Rest/int64(s.items))
	}
	return w.Flush()
}

func regionWrites(ctx context.Context, o options, out io.Writer) (err error) {
	var servers []*plainTarget // without regions, the home, its copy
	for i := range 3 {
		t := &plainTarget{clustered: clustered{options: harness.Options{Dir: o.dir, Kind: harness.Quorate{Plain: true}, Args: []string{"--appendfsync", "always", "--save", ""}}}}
		switch i {
		case 1:
			t.options.Args = append(t.options.Args, asRegion("eu")...)
		case 2:
			t.options.Args = append(t.options.Args, asRegion("us", "--quorate-region-of", servers[1].cluster.Addr(0))...)
		}
		if t.cluster, err = harness.Start(ctx, t.options); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, t.cluster.Stop()) }()
		servers = append(servers, t)
	}
	for began := time.Now(); lateness(ctx, servers[2].cluster) != 0; pause(ctx, 50*time.Millisecond) {
		if time.Since(began) > settleTime {
			return errors.New("the copy doesn't get the data")
		}
	}
	rows, late := make([]result, len(servers)), []int64{}
	for round := range o.settle + o.rounds {
		for i, t := range servers {
			watching, stop := context.WithCancel(ctx)
			var wg sync.WaitGroup
			wg.Go(func() { // ends with watching; waited for below
				for ; i == 1 && round >= o.settle && watching.Err() == nil; pause(watching, 100*time.Millisecond) {
					if ms := lateness(watching, servers[2].cluster); ms >= 0 {
						late = append(late, ms)
					}
				}
			})
			s, err := setsAt(ctx, t, o.window)
			stop()
			if wg.Wait(); err != nil {
				return err
			}
			if round >= o.settle {
				rows[i].Rounds = append(rows[i].Rounds, s)
			}
		}
	}
	for i, name := range []string{"without regions", "at the home", "at the copy"} {
		rows[i].summarise()
		fmt.Fprintf(out, "SET 50x1 %s: %.0f/s (%.2f)\n", name, rows[i].Median.OpsPerSecond, rows[i].Median.OpsPerSecond/rows[0].Median.OpsPerSecond)
	}
	if len(late) == 0 {
		return errors.New("the copy never said how late it is")
	}
	slices.Sort(late)
	_, err = fmt.Fprintf(out, "the copy is late by %d ms (median), %d at the most\n", late[len(late)/2], late[len(late)-1])
	return err
}

// lateness returns how many ms a region says that it is late; -1: it doesn't say.
func lateness(ctx context.Context, c *harness.Cluster) int64 {
	var now roster.Status
	r, err := wire.Once(ctx, c.Addr(0), dialTimeout, "REGIONS", "JSON")
	if err != nil || json.Unmarshal(r.Str, &now) != nil || now.Role != "copy" {
		return -1
	}
	return now.Regions[0].Late
}

// setsAt has 50 clients write at the node that leads.
func setsAt(ctx context.Context, t *plainTarget, window time.Duration) (s sample, err error) {
	at, err := t.node(ctx)
	if err != nil {
		return s, err
	}
	var workers []*transferWorker
	defer func() {
		for _, w := range workers {
			err = errors.Join(err, w.conn.Close())
		}
	}()
	value := strings.Repeat("v", 100)
	for range 50 {
		conn, err := wire.Dial(ctx, at, transferTimeout)
		if err != nil {
			return s, err
		}
		workers = append(workers, &transferWorker{conn: conn, last: 1, next: func(r *rand.Rand) { conn.Send("SET", fmt.Sprint("key:", r.IntN(100_000)), value) }})
	}
	of, err := measureWorkers(ctx, window, [][]*transferWorker{workers})
	return of[0], err
}
