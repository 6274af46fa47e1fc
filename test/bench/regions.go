package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// -regions measures what it costs to be a region: writes without regions, at a home and through a copy, how late the copy is meanwhile, writes where all regions write, and memory.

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
	fmt.Fprintf(w, "bytes a key, resident\twithout regions\ta region\tall write\t\n")
	for _, s := range regionShapes {
		if !strings.Contains(s.name, o.only) {
			continue
		}
		s.items = o.memoryKeys
		fmt.Fprintf(progress, "memory: %s\n", s.name)
		var got [3]occupied
		var errs [3]error
		var wg sync.WaitGroup
		for i, args := range [][]string{nil, asRegion("eu"), asRegion("eu")} {
			kind := []harness.Kind{harness.Quorate{}, harness.Quorate{}, allWriting{}}[i]
			wg.Go(func() { got[i], errs[i] = occupy(ctx, kind, s, o.dir, args...) }) // waited for below
		}
		wg.Wait()
		if err := errors.Join(errs[:]...); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t\n", s.name, got[0].Rest/int64(s.items), got[1].Rest/int64(s.items), got[2].Rest/int64(s.items))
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
	if !poll.Holds(ctx, settleTime, func() bool { return lateness(ctx, servers[2].cluster) == 0 }) {
		return errors.New("the copy doesn't get the data")
	}
	rows, late := make([]result, len(servers)), []int64{}
	for round := range o.settle + o.rounds {
		for i, t := range servers {
			watching, stop := context.WithCancel(ctx)
			var wg sync.WaitGroup
			wg.Go(func() { // ends with watching; waited for below
				for ; i == 1 && round >= o.settle && watching.Err() == nil; retry.Sleep(watching, 100*time.Millisecond) {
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
	fmt.Fprintf(out, "the copy is late by %d ms (median), %d at the most\n", late[len(late)/2], late[len(late)-1])
	if err := activeWrites(ctx, o, out, servers[0], servers[1], 2); err != nil {
		return err
	}
	third, err := harness.Start(ctx, harness.Options{Dir: o.dir, Kind: harness.Quorate{Plain: true},
		Args: append(slices.Clone(servers[0].options.Args), asRegion("asia", "--quorate-region-of", servers[1].cluster.Addr(0))...)})
	if err != nil {
		return err
	}
	return errors.Join(activeWrites(ctx, o, out, servers[0], servers[1], 3), third.Stop())
}

// allWriting is a server that is ready when all its regions write.
type allWriting struct{ harness.Quorate }

// Ready implements harness.Kind.
func (allWriting) Ready(ctx context.Context, addr string) error {
	_, err := wire.Once(ctx, addr, settleTime, "REGIONS", "HOME", "*", "ALL")
	return err
}

// activeWrites measures writes at one of so many regions that all write, until the others have them, and what it sends to each of these.
func activeWrites(ctx context.Context, o options, out io.Writer, plain, region *plainTarget, regions int) error {
	confirm := func() error {
		r, err := wire.Once(ctx, region.cluster.Addr(0), 2*time.Minute, "REGIONS", "CONFIRM", fmt.Sprint(regions-1), "60000")
		if n, _ := r.Int(); err == nil && int(n) != regions-1 {
			return errors.New("the other regions don't get the writes")
		}
		return err
	}
	if err := errors.Join(allWriting{}.Ready(ctx, region.cluster.Addr(0)), confirm()); err != nil {
		return err
	}
	var without, with result
	bytes, writes := sentBy(ctx, region.cluster)
	for range o.rounds {
		alone, err := setsAt(ctx, plain, o.window)
		s, failed := setsAt(ctx, region, o.window)
		ended := time.Now()
		if err = errors.Join(err, failed, confirm()); err != nil {
			return err
		}
		s.OpsPerSecond *= o.window.Seconds() / (o.window + time.Since(ended)).Seconds()
		without.Rounds, with.Rounds = append(without.Rounds, alone), append(with.Rounds, s)
	}
	without.summarise()
	with.summarise()
	bytesNow, writesNow := sentBy(ctx, region.cluster)
	each := ((bytesNow-bytes)/max(writesNow-writes, 1) - int64(len("+OK\r\n"))) / int64(regions-1)
	_, err := fmt.Fprintf(out, "SET 50x1 at one of %d regions that all write: %.0f/s (%.2f), %d bytes to each other one for a write of 109\n",
		regions, with.Median.OpsPerSecond, with.Median.OpsPerSecond/without.Median.OpsPerSecond, each)
	return err
}

var sentBytes = regexp.MustCompile(`total_net_output_bytes:(\d+)`)

// sentBy returns what a region's nodes have sent to clients and other regions, and how many writes it has had; 0 where they don't say.
func sentBy(ctx context.Context, c *harness.Cluster) (bytes, writes int64) {
	for _, addr := range c.Addrs() {
		r, _ := wire.Once(ctx, addr, dialTimeout, "INFO", "stats")
		if found := sentBytes.FindSubmatch(r.Str); found != nil {
			n, _ := strconv.ParseInt(string(found[1]), 10, 64)
			bytes += n
		}
	}
	var now roster.Status
	if r, err := wire.Once(ctx, c.Addr(0), dialTimeout, "REGIONS", "JSON"); err != nil || json.Unmarshal(r.Str, &now) != nil {
		return bytes, 0
	}
	return bytes, now.Writes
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
