// Command jepsen runs several nodes under load, injects faults, and checks the clients' histories:
//
//	make jepsen JEPSEN_ARGS='-workload append -nodes 5 -mode cluster -faults kill,half,slots'
//
// To test cross-shard transactions during continuous slot migration:
//
//	make jepsen JEPSEN_ARGS='-mode plain -shards 3 -faults moving,kill,half'
//
// To test a primary region with secondary regions (regions.go and workload_regions.go), or with
// -active to let all regions write (active.go):
//
//	make jepsen JEPSEN_ARGS='-regions 3'
//	make jepsen JEPSEN_ARGS='-regions 2 -workload own-writes,renewals'
//
// To test leases:
//
//	make jepsen JEPSEN_ARGS='-workload fenced,lease-time,attached'
//
// To test change capture:
//
//	make jepsen JEPSEN_ARGS='-workload capture,mirror'
//
// To test search:
//
//	make jepsen JEPSEN_ARGS='-workload search'
//
// To run six clusters concurrently and summarize all runs:
//
//	make jepsen JEPSEN_TIME=5h JEPSEN_ARGS='-clusters 6'
//
// To delay all packets between nodes by 2 ms each way, in addition to the faults:
//
//	make jepsen JEPSEN_ARGS='-delay 2ms'
//
// To repeat a plan, or to check its recorded history without servers:
//
//	go run ./test/jepsen -plan /tmp/quorate-jepsen/7-bank/plan.json
//	go run ./test/jepsen -check /tmp/quorate-jepsen/7-bank
//
// The workloads are in workload*.go, and the checkers in check*.go, elle.go, leaders.go and
// agree.go. Clock and sync faults use a special server from test/faulty, whose first build takes
// minutes.
//
// A run that finds a violation prints VIOLATED and keeps its plan, history, logs, data directories
// and picture.svg. The printed seed and the flags reproduce the plan but not the timing, so a rare
// failure may need several runs. A run with too little traffic is invalid, and makes the command
// fail at the end.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

func main() {
	if err := command(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func command() error {
	var (
		total    = flag.Duration("time", 10*time.Minute, "begin no further run after this time")
		each     = flag.Duration("run", 40*time.Second, "length of a run")
		seed     = flag.Uint64("seed", 0, "seed of the first run; each following has the next number; 0 draws one")
		nodes    = flag.Int("nodes", 0, "number of nodes; 0 takes three and five in turn")
		made     = flag.String("made", "", "how the nodes become one: initial or names (quorate-initial-nodes), redis-cli (cluster mode), replicaof (plain mode); empty draws one")
		clusters = flag.Int("clusters", 1, "number of clusters at the same time, for as many programs; they go on when a run finds something, and a summary comes at the end")
		mode     = flag.String("mode", "", "plain or cluster; empty takes both in turn")
		shards   = flag.Int("shards", 0, "plain mode: number of groups between which the keys are divided; 0 takes one and three in turn")
		regions  = flag.Int("regions", 0, "number of regions, each in plain mode with three nodes; 0: none, -1: two and three in turn")
		active   = flag.Bool("active", false, "with -regions: all of them write, and the seed chooses the workload")
		together = flag.Bool("together", false, "with -shards, or a capture or search in cluster mode: the keys of a transaction have one slot, and not several groups")
		work     = flag.String("workload", strings.Join(workloadNames(), ","), "workloads, one a run, in turn")
		kinds    = flag.String("faults", "all", "kinds of faults, or none; of "+strings.Join(faultNames(allAllowed), ","))
		clients  = flag.Int("clients", 8, "number of clients")
		pause    = flag.Duration("pause", usualPause, "the longest that a client waits between two operations")
		delay    = flag.Duration("delay", 0, "one-way delay between all nodes, such as 1ms; clients are not delayed")
		stale    = flag.Bool("stale", false, "clients say READONLY and get old data in cluster mode: a run must find that")
		planFile = flag.String("plan", "", "run this plan again")
		check    = flag.String("check", "", "judge the history in this directory of a run again, without running anything")
		dir      = flag.String("dir", filepath.Join(os.TempDir(), "quorate-jepsen"), "directory of the runs; those that fail stay")
		keep     = flag.Bool("keep", false, "keep the files of all runs")
		results  = flag.String("results", "", "add a line for each run to this file")
		goOn     = flag.Bool("go-on", false, "go on when a run finds something")
		summary  = flag.String("summary", "", "print tables of such a file, without running anything")
	)
	flag.Parse()
	switch {
	case *summary != "":
		return summarize(*summary, os.Stdout)
	case *check != "":
		return checkAgain(*check)
	}
	if *pause < 0 {
		return errors.New("-pause can't be negative")
	}
	if *delay < 0 || *delay > machines.MaxDelay {
		return fmt.Errorf("invalid -delay %v: use a duration between 0 and %v", *delay, machines.MaxDelay)
	}
	if *delay != 0 && *planFile != "" {
		return errors.New("-delay cannot be combined with -plan, which uses the delay stored in the plan")
	}
	if *clusters > 1 {
		return clustered(*clusters, *dir, *results)
	}
	if err := machines.Private(harness.Prepare); err != nil {
		return err
	}
	if *planFile != "" {
		plan, err := readPlan(*planFile)
		if err != nil {
			return err
		}
		if err := checkDelay(plan.Delay); err != nil {
			return err
		}
		return one(plan, *dir, *results, *keep)
	}
	if err := checkDelay(*delay); err != nil {
		return err
	}
	if *seed == 0 {
		*seed = uint64(rand.Uint32())
	}
	list, invalid := strings.Split(*work, ","), 0
	if *regions != 0 {
		*mode, *nodes, *made = "plain", 3, madeInitial
		if len(list) == len(workloadNames()) { // each second run may lose writes
			list = slices.DeleteFunc(list, func(name string) bool { return workloads[name] != nil && workloads[name]().UsesCatalog })
			list = strings.Split(strings.Join(list, ",places,")+",places,own-writes,places,own-writes,places", ",")
		}
	}
	found := 0
	for i, began := 0, time.Now(); i == 0 || time.Since(began) < *total; i++ {
		p := Plan{Seed: *seed + uint64(i), Nodes: *nodes, Clients: *clients, Pause: *pause, Delay: *delay, Time: *each, Stale: *stale}
		// What isn't given follows from the seed alone, so that one seed names one run.
		p.Workload = list[p.Seed%uint64(len(list))]
		turn := p.Seed / uint64(len(list))
		p.Cluster = *mode == "cluster" || *mode == "" && turn%2 == 1
		if p.Shards = *shards; p.Shards == 0 {
			p.Shards = 1 + int(turn/4%2)*2
		}
		if p.Cluster || p.Shards == 1 {
			p.Shards = 0
		}
		if p.Regions = *regions; p.Regions < 0 {
			p.Regions = 2 + int(p.Seed/2%2)
		}
		if p.Regions > 0 && *shards == 0 {
			p.Shards = int(p.Seed/4%2) * 3
		}
		switch {
		case p.Regions < 2:
		case p.Workload == "renewals":
			p.Active = activeShared
		case *active && (p.Workload != "own-writes" || !strings.Contains(*work, p.Workload)):
			p.activate()
		}
		p.Together = *together && p.Shards > 0
		if p.Nodes == 0 {
			p.Nodes = 3 + int(turn/2%2)*2
		}
		if _, known := workloads[p.Workload]; !known {
			return fmt.Errorf("no workload %q: there are %s", p.Workload, strings.Join(workloadNames(), ", "))
		}
		w := workloads[p.Workload]()
		if w.UsesCatalog && p.Regions > 1 {
			return fmt.Errorf("the workload %s cannot run with -regions", p.Workload)
		}
		variant := rand.New(rand.NewPCG(p.Seed, 6))
		p.CrossSlot = variant.IntN(3) > 0 && w.UsesCatalog && p.Cluster && !*together
		can := here(p.Cluster, p.Shards > 1)
		can.captures = w.UsesCatalog && (p.Cluster || p.Shards > 1)
		can.sparse = p.Nodes >= 5 && (p.Cluster || p.Shards > 1)
		can.recovers = w.AllowsLoss && (*kinds != "all" || variant.IntN(2) == 0 && cmp.Or(*made, madeInitial) == madeInitial)
		can.regions, can.forgets = p.Regions > 1, p.Workload == "places" || p.Workload == "shared"
		can.build = can.build && (p.Active == "" || p.Workload != "lock") // a region whose clock was ahead hides keys that the others show, for as long
		can.released = can.released && !w.NoUpgrade
		use, err := choose(*kinds, faultNames(can))
		if i := slices.Index(use, "upgrade"); *kinds == "all" && i >= 0 && turn/4%4 != 0 {
			use = slices.Delete(use, i, i+1) // it takes half of a run's time
		}
		if i := slices.Index(use, "moving"); *kinds == "all" && i >= 0 && can.regions && p.Seed/8%2 == 0 {
			use = slices.Delete(use, i, i+1) // regions have the fault shards instead
		}
		if err != nil {
			return err
		}
		if err := p.choose(*made, use); err != nil {
			return err
		}
		if *kinds == "all" {
			use = favor(use, w.Favors)
		}
		p.draw(use)
		if err := one(p, *dir, *results, *keep); errors.Is(err, errInvalid) {
			invalid++
		} else if err != nil && *goOn {
			fmt.Println(err)
			found++
		} else if err != nil {
			return err
		}
	}
	if found > 0 {
		return fmt.Errorf("runs that have found something: %d", found)
	}
	if invalid > 0 {
		return fmt.Errorf("%w, %d times", errInvalid, invalid)
	}
	return nil
}

// checkDelay fails if this system cannot provide the delay. A run would report that as a violation.
func checkDelay(delay time.Duration) error {
	if delay == 0 {
		return nil
	}
	return machines.DelayPossible()
}

// choose returns the kinds of faults that a flag names.
func choose(names string, possible []string) ([]string, error) {
	switch names {
	case "all":
		return possible, nil
	case "none":
		return nil, nil
	}
	use := strings.Split(names, ",")
	for _, kind := range use {
		if !slices.Contains(possible, kind) {
			return nil, fmt.Errorf("no fault %q here: there are %s", kind, strings.Join(possible, ", "))
		}
	}
	return use, nil
}

// one runs a plan, and says how it went. The files of a run without anomaly are removed, unless they are to be kept.
func one(p Plan, dir, results string, keep bool) error {
	fmt.Println(&p)
	dir = filepath.Join(dir, fmt.Sprintf("%d-%s", p.Seed, p.Workload))
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	r, err := execute(p, dir)
	fmt.Printf("  %d acknowledged, %d not executed, %d unknown in %.0f s\n", r.OK, r.Failed, r.Unknown, r.Seconds)
	for _, note := range r.Notes {
		fmt.Println("  " + note)
	}
	if results != "" {
		if err := appendResult(results, r); err != nil {
			return err
		}
	}
	if r.Invalid {
		fmt.Println("  " + err.Error())
		return errors.Join(err, os.RemoveAll(dir))
	}
	if err != nil {
		return fmt.Errorf("VIOLATED: %v\nplan, history, logs and a picture are in %s; run it again with -plan %s", err, dir, filepath.Join(dir, "plan.json"))
	}
	if keep {
		fmt.Println("  files are in " + dir)
		return nil
	}
	return os.RemoveAll(dir)
}

func checkAgain(dir string) error {
	plan, err := readPlan(filepath.Join(dir, "plan.json"))
	if err != nil {
		return err
	}
	ops, err := readHistory(filepath.Join(dir, "history.jsonl"))
	if err != nil {
		return err
	}
	if err := workloads[plan.Workload]().Check(ops); err != nil {
		return err
	}
	fmt.Printf("%d operations, no anomaly\n", len(ops))
	return nil
}
