// Bench measures Quorate and its peers side by side, interleaved, in one go:
//
//	go run ./test/bench [-cells ...] [-targets ...] [-seconds N] [-rounds N] [-json]
//	go run ./test/bench [-cells ...] [-targets ...] [-delay DURATION] [-plot FILE.svg]
//	go run ./test/bench -plot FILE.svg -plot-from FILE.json
//	go run ./test/bench -memory
//	go run ./test/bench -scale KEYS [-only PHASE,PHASE] [-targets ...] [-seconds N] [-plot FILE.svg]
//	go run ./test/bench -families
//	go run ./test/bench [-families] -profile FILE
//	go run ./test/bench -restart [-restart-keys N,N]
//	go run ./test/bench -backups [-backup-bytes N] [-rounds N]
//	go run ./test/bench -failover [-rounds N] [-only WORD]
//	go run ./test/bench -groups N,N [-seconds N]
//	go run ./test/bench -nodes N,N [-seconds N] [-rounds N]
//	go run ./test/bench -clients N
//	go run ./test/bench -idle [-seconds N]
//	go run ./test/bench -moves [-move-keys N] [-move-size BYTES] [-rounds N]
//	go run ./test/bench -transfers [-seconds N] [-rounds N]
//	go run ./test/bench -queue [-seconds N] [-rounds N]
//	go run ./test/bench -scripts [-seconds N] [-rounds N]
//	go run ./test/bench -leases [-only speed|failover] [-lease-count N] [-delay DURATION]
//	go run ./test/bench -changes [-only latency|fanout|throughput] [-readers N] [-delay DURATION]
//	go run ./test/bench -search [-memory-keys N] [-seconds N]
//	go run ./test/bench -types [-memory-keys N] [-seconds N]
//	go run ./test/bench -documents [-only speed|memory] [-seconds N] [-rounds N]
//	go run ./test/bench -lua [-only NAME] [-seconds N] [-rounds N]
//	go run ./test/bench -stall [-stall-keys N] [-stall-collections] [-stall-rate N] [-seconds N]
//
// All targets run during the whole measurement; each round visits every cell
// and every target in a rotating order, and the medians over the rounds are
// reported. The load comes from this process, on the same processors as the
// servers, so the clients are written to be cheap and their own processor time
// is reported too. Latencies are per batch: with a pipeline of 16, the time
// from the first byte sent until the sixteenth reply.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/harness"
)

type options struct {
	cells       []cell
	targets     []target
	delay       time.Duration // one way, between nodes
	plot        string
	plotFrom    string
	warmup      time.Duration
	window      time.Duration
	rounds      int
	settle      int // rounds before the first that don't count
	dir         string
	portBase    int
	json        bool
	memory      bool
	regions     bool
	memoryKeys  int
	scaleKeys   int
	families    bool
	only, peer  string
	transfers   bool
	queue       bool
	scripts     bool
	documents   bool
	types       bool
	search      bool
	lua         bool
	leases      bool
	leaseCount  int
	leaseTTL    time.Duration
	changes     bool
	readers     int
	moves       bool
	moveKeys    int
	moveSize    int
	restart     bool
	restartKeys []int
	backups     bool
	backupBytes int
	stall       bool
	stallKeys   int
	stallInFour bool
	stallRate   int
	failover    bool
	groupCounts []int
	nodeCounts  []int
	clients     int
	idle        bool
	profile     *profiler
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out, progress io.Writer) (err error) {
	o, err := parseFlags(args, progress)
	if err != nil {
		return err
	}
	if o.plotFrom != "" {
		return replot(o.plotFrom, o.plot)
	}
	if o.delay > 0 {
		if err := isolate(o.targets); err != nil {
			return err
		}
	}
	defer func() { err = errors.Join(err, o.profile.close()) }()
	f, err := gatherFacts(o.dir)
	if err != nil {
		return err
	}
	if !o.json {
		f.print(out)
	}
	if o.families {
		return runFamilies(ctx, o, o.only, out, progress)
	}
	if o.scaleKeys > 0 {
		return runScale(ctx, o, out, progress)
	}
	if o.stall {
		return runStall(ctx, o, out, progress)
	}
	if o.failover {
		return runFailover(ctx, o, out, progress)
	}
	if o.moves {
		return runMoves(ctx, o, out, progress)
	}
	if o.transfers {
		return runTransfers(ctx, o, out, progress)
	}
	if o.queue {
		return runQueue(ctx, o, out, progress)
	}
	if o.leases {
		return runLeases(ctx, o, out, progress)
	}
	if o.changes {
		return runChanges(ctx, o, out, progress)
	}
	if o.search {
		return runSearch(ctx, o, out, progress)
	}
	if o.types {
		return runTypes(ctx, o, out, progress)
	}
	if o.documents {
		return runDocuments(ctx, o, out, progress)
	}
	if o.lua {
		return runLua(ctx, o, out, progress)
	}
	if o.scripts {
		return runScripts(ctx, o, out, progress)
	}
	if len(o.groupCounts) > 0 {
		return runGroups(ctx, o, f, out, progress)
	}
	if len(o.nodeCounts) > 0 {
		return runNodes(ctx, o, out, progress)
	}
	if o.clients > 0 {
		return runClients(ctx, o, out)
	}
	if o.idle {
		return runIdle(ctx, o, f, out, progress)
	}
	if o.restart {
		return runRestart(ctx, o, out, progress)
	}
	if o.backups {
		return runBackups(ctx, o, out, progress)
	}
	if o.regions {
		return runRegions(ctx, o, out, progress)
	}
	if o.memory {
		return runMemory(ctx, o, f, out, progress)
	}
	results, err := measure(ctx, o, progress)
	if results == nil {
		return err
	}
	r := report{Facts: f, DelayMs: micros(o.delay) / 1e3, Results: results}
	if o.json {
		err = errors.Join(err, printJSON(out, r))
	} else {
		printTables(out, o, results)
	}
	if o.plot != "" {
		err = errors.Join(err, writePlot(o.plot, r))
	}
	return err
}

func parseFlags(args []string, usage io.Writer) (options, error) {
	fs := flag.NewFlagSet("bench", flag.ContinueOnError)
	fs.SetOutput(usage)
	cells := fs.String("cells", defaultCells, "comma-separated cells: KIND:CLIENTSxPIPELINE[:SIZE]; KIND is set, get or mixed, and SIZE is the value size, such as 64kb (100 bytes if omitted)")
	targets := fs.String("targets", defaultTargets, "comma-separated targets; also quorate-one (one group, as redis-repl has one primary), quorate-four (four shards in cluster mode), etcd-leader (all clients on the leader), "+
		"quorate-lease (quorate-one whose leader answers reads alone for a second at a time), quorate-replicas (quorate-one whose clients read at all three nodes, and see every acknowledged write), "+
		"quorate-follower (quorate-replicas with all reads at the followers), "+
		"quorate-node (one in plain mode), quorate-plain and quorate-forwarded (three in plain mode, with all clients at the one that leads or at another), quorate-node-tls, redis-aof-tls, redis-mem-tls (clients speak TLS), "+
		"quorate-relayed (quorate-plain behind the manager's relay), valkey-repl and redis8-repl (redis-repl with valkey-server and redis8-server of test/oracle/peers.sh), "+
		"valkey-aof and redis8-aof (one such server with appendfsync always), "+
		"quorate-shards-1, -2 and -4 (three in plain mode with so many groups, and clients at all of them), "+
		"quorate-shards-4-strict (quorate-shards-4 with quorate-pipeline-order strict), "+
		"and each of the server's own with -other behind it (the program in QUORATE_OTHER_BIN, to compare two builds; quorate-other is quorate-one with more arguments in QUORATE_OTHER_ARGS, too)")
	delay := fs.Duration("delay", 0, "one-way delay between the nodes of each target, such as 1ms; changes the default targets to "+defaultReplicatedTargets)
	plot := fs.String("plot", "", "write an SVG plot of median latency against throughput to this `file`; changes the default targets as -delay does, and the default cells to set and mixed with 1 to 200 clients")
	plotFrom := fs.String("plot-from", "", "with -plot: measure nothing, and draw this `file` of -json output")
	seconds := fs.Float64("seconds", 3, "measured time per cell, target and round")
	rounds := fs.Int("rounds", 3, "rounds; medians are reported")
	settle := fs.Int("settle", 0, "rounds before them that don't count: servers that have just started take memory and room on the disk from the system")
	portBase := fs.Int("port-base", 0, "first client port; 0 draws random free ports")
	dir := fs.String("dir", os.TempDir(), "where the servers' directories are created; should be a real disk")
	asJSON := fs.Bool("json", false, "print JSON instead of tables")
	memory := fs.Bool("memory", false, "measure memory with data of several shapes instead of speed")
	scale := fs.Int("scale", 0, "measure memory, latency, restarts and resharding with this many `keys`; -only selects phases, and -seconds defaults to 30")
	regions := fs.Bool("regions", false, "measure writes and memory with regions and without, and how late a copy is")
	families := fs.Bool("families", false, "measure commands of every family on one node without persistence")
	only := fs.String("only", "", "with -families: those whose family or command contains one of these words, separated by |; with -memory: shapes whose name contains this; with -stall or -failover: such servers; with -leases: speed or failover; with -changes: latency, fanout or throughput")
	peer := fs.String("peer", "redis-server", "with -families or -memory: the program to compare with, such as valkey-server")
	memoryKeys := fs.Int("memory-keys", 1_000_000, "the size of a shape with -memory; a list has ten times as many elements")
	restart := fs.Bool("restart", false, "measure how long a start with data takes instead of speed")
	restartKeys := fs.String("restart-keys", "1000000", "with -restart: comma-separated numbers of keys")
	backups := fs.Bool("backups", false, "measure time and memory of backup, verify and restore, beside redis-cli --rdb and cp")
	backupBytes := fs.Int("backup-bytes", 1e9, "with -backups: bytes of keys and values")
	stall := fs.Bool("stall", false, "measure what a snapshot does to the latency of writes instead of speed")
	stallKeys := fs.Int("stall-keys", 1_000_000, "with -stall: keys that are there")
	stallInFour := fs.Bool("stall-collections", false, "with -stall: four large collections of as many elements in all, instead of keys")
	stallRate := fs.Int("stall-rate", 5000, "with -stall: writes a second")
	failover := fs.Bool("failover", false, "measure how long a change of the primary keeps clients from writing, beside redis-server with Sentinels")
	transfers := fs.Bool("transfers", false, "measure transactions over two groups of a server in plain mode, and what other clients notice")
	queue := fs.Bool("queue", false, "measure transactions over four groups that want the same keys, or one large value")
	scripts := fs.Bool("scripts", false, "measure scripts that declare their keys or make them up, with one shard and with four")
	search := fs.Bool("search", false, "measure search queries on -memory-keys documents, and on a tenth as many")
	types := fs.Bool("types", false, "measure probabilistic types, time series and suggestions with -memory-keys items, and with a tenth as many")
	documents := fs.Bool("documents", false, "measure JSON documents beside strings; -only selects speed or memory")
	lua := fs.Bool("lua", false, "measure the Lua engine beside the peer's")
	leases := fs.Bool("leases", false, "measure lock handovers, renewals and a failover with many leases, beside etcd; changes the default of -seconds to 0.8")
	leaseCount := fs.Int("lease-count", 100_000, "with -leases: number of leases during the failover")
	leaseTTL := fs.Duration("lease-ttl", 30*time.Second, "with -leases: their time to live, in whole seconds")
	changes := fs.Bool("changes", false, "measure the latency and cost of change capture, beside etcd's watches; changes the default of -seconds to 1")
	readers := fs.Int("readers", 1000, "with -changes: number of blocked readers in the fanout part")
	moves := fs.Bool("moves", false, "measure what clients notice while slots move, -rounds times")
	moveKeys := fs.Int("move-keys", 100_000, "with -moves: keys in these slots")
	moveSize := fs.Int("move-size", 1000, "with -moves: bytes of each")
	groups := fs.String("groups", "", "comma-separated numbers of groups: measure what they cost a node of three, idle and under load")
	nodes := fs.String("nodes", "", "comma-separated numbers of nodes: measure how long such a cluster takes to form, and what a node costs, idle and with one dead")
	clients := fs.Int("clients", 0, "measure the memory of so many idle clients")
	profile := fs.String("profile", "", "write a profile of this server's processor time to this file, while speed or -families are measured")
	idle := fs.Bool("idle", false, "measure what servers cost that have nothing to do")
	if err := fs.Parse(args); err != nil {
		return options{}, err
	}
	o := options{window: time.Duration(*seconds * float64(time.Second)), rounds: *rounds, settle: *settle, dir: *dir,
		delay: *delay, plot: *plot, plotFrom: *plotFrom, leases: *leases, leaseCount: *leaseCount, leaseTTL: *leaseTTL, changes: *changes, readers: *readers,
		portBase: *portBase, json: *asJSON, memory: *memory, regions: *regions, memoryKeys: *memoryKeys, scaleKeys: *scale,
		families: *families, only: *only, peer: *peer, restart: *restart, backups: *backups, backupBytes: *backupBytes,
		stall: *stall, stallKeys: *stallKeys, stallInFour: *stallInFour, stallRate: *stallRate, failover: *failover,
		transfers: *transfers, queue: *queue, scripts: *scripts, lua: *lua, moves: *moves, moveKeys: *moveKeys, moveSize: *moveSize, idle: *idle, clients: *clients}
	var err error
	if o.restartKeys, err = parseNumbers(*restartKeys); err != nil {
		return o, fmt.Errorf("-restart-keys: %w", err)
	}
	if *groups != "" {
		if o.groupCounts, err = parseNumbers(*groups); err != nil {
			return o, fmt.Errorf("-groups: %w", err)
		}
	}
	if *nodes != "" {
		if o.nodeCounts, err = parseNumbers(*nodes); err != nil {
			return o, fmt.Errorf("-nodes: %w", err)
		}
	}
	if fs.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", fs.Arg(0))
	}
	if o.window <= 0 || o.rounds < 1 || o.memoryKeys < 1 || o.backupBytes < 1000 || o.stallKeys < 1 || o.stallRate < 1 || o.moveKeys < 1 || o.moveSize < 1 {
		return o, errors.New("-seconds, -rounds, -memory-keys, -stall-keys, -stall-rate, -move-keys and -move-size must be positive, and -backup-bytes 1000 at least")
	}
	if err := o.checkPlotFlags(fs); err != nil {
		return o, err
	}
	given := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if !given["cells"] && o.plot != "" {
		*cells = defaultPlotCells
	}
	if !given["targets"] && (o.plot != "" || o.delay != 0) {
		*targets = defaultReplicatedTargets
	}
	if o.scaleKeys > 0 && !given["targets"] {
		*targets = defaultScaleTargets
	}
	if o.scaleKeys > 0 && !given["seconds"] {
		o.window = defaultScaleWindow
	}
	if err := o.checkLeaseFlags(fs, given); err != nil {
		return o, err
	}
	if o.leases && !given["targets"] {
		*targets = defaultLeaseTargets
	}
	if o.leases && !given["seconds"] {
		o.window = defaultLeaseWindow
	}
	if o.search = *search; o.search {
		if err := allowOnly(fs, "search", searchFlags); err != nil {
			return o, err
		}
	}
	if o.types = *types; o.types {
		if err := allowOnly(fs, "types", searchFlags); err != nil {
			return o, err
		}
	}
	if o.documents = *documents; o.documents {
		if err := allowOnly(fs, "documents", documentFlags); err != nil {
			return o, err
		}
	}
	if err := o.checkChangeFlags(fs, given); err != nil {
		return o, err
	}
	if o.changes && !given["targets"] {
		*targets = defaultChangeTargets
	}
	if o.changes && !given["seconds"] {
		o.window = defaultChangeWindow
	}
	o.warmup = min(500*time.Millisecond, o.window/2)
	o.profile = newProfiler(*profile)
	for name := range strings.SplitSeq(*cells, ",") {
		c, err := parseCell(name)
		if err != nil {
			return o, err
		}
		o.cells = append(o.cells, c)
	}
	for i, name := range strings.Split(*targets, ",") {
		base := 0
		if o.portBase != 0 {
			base = o.portBase + 10*i
		}
		t, err := newTarget(name, o.dir, base, o.profile)
		if err != nil {
			return o, err
		}
		o.targets = append(o.targets, t)
	}
	if err := o.applyDelay(fs); err != nil {
		return o, errors.Join(err, stopAll(o.targets)) // TLS targets have already created files
	}
	return o, nil
}

func parseNumbers(list string) (all []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%q is no positive number", text)
		}
		all = append(all, n)
	}
	return all, nil
}

// measure starts all targets, fills them, and runs all cells. With results, an
// error is about stopping the targets.
func measure(ctx context.Context, o options, progress io.Writer) (results []*result, err error) {
	running, err := startAll(ctx, o.targets, progress)
	defer func() { err = errors.Join(err, stopAll(running)) }()
	if err != nil {
		return nil, err
	}
	roundTrips := map[target]time.Duration{}
	for _, t := range running {
		if roundTrips[t], err = t.RoundTrip(); err != nil {
			return nil, fmt.Errorf("%s: %w", t.Name(), err)
		}
	}
	for _, t := range running {
		if err := fillAll(ctx, t, o.cells, progress); err != nil {
			return nil, fmt.Errorf("fill %s: %w", t.Name(), err)
		}
	}
	byName := map[string]*result{}
	for _, c := range o.cells {
		for _, t := range running {
			r := &result{Cell: c.String(), Target: t.Name(), RoundTripMs: micros(roundTrips[t]) / 1e3}
			byName[r.Cell+" "+r.Target] = r
			results = append(results, r)
		}
	}
	for round := range o.settle + o.rounds {
		for _, c := range o.cells {
			for k := range running {
				t := running[(k+round)%len(running)]
				if !supports(t, c) {
					continue
				}
				s, err := runCell(ctx, t, c, o.warmup, o.window)
				if err != nil {
					return nil, fmt.Errorf("%s on %s: %w", c, t.Name(), err)
				}
				if round < o.settle {
					continue
				}
				fmt.Fprintf(progress, "round %d  %-12s %-12s %9.0f /s\n", round-o.settle+1, c, t.Name(), s.OpsPerSecond)
				r := byName[c.String()+" "+t.Name()]
				r.Rounds = append(r.Rounds, s)
			}
		}
	}
	for _, r := range results {
		r.summarise()
	}
	for _, c := range o.cells {
		for _, t := range running {
			r, base := byName[c.String()+" "+t.Name()], byName[c.baseline().String()+" "+t.Name()]
			if base != nil && base.Median.P50Ms > 0 {
				r.P50Ratio = r.Median.P50Ms / base.Median.P50Ms
			}
		}
	}
	return results, nil
}

// startAll starts the targets that this machine has. A missing program leaves
// its target out; a program that does not come up is an error.
func startAll(ctx context.Context, targets []target, progress io.Writer) ([]target, error) {
	var running []target
	for _, t := range targets {
		fmt.Fprintf(progress, "starting %s\n", t.Name())
		err := t.Start(ctx)
		if isMissing(err) {
			fmt.Fprintf(progress, "leaving out %s: %v\n", t.Name(), err)
			continue
		}
		if err != nil {
			return running, fmt.Errorf("start %s: %w", t.Name(), err)
		}
		running = append(running, t)
	}
	if len(running) == 0 {
		return nil, errors.New("none of the targets is on this machine")
	}
	return running, nil
}

func stopAll(targets []target) error {
	var errs []error
	for _, t := range targets {
		errs = append(errs, t.Stop())
	}
	return errors.Join(errs...)
}

func printJSON(out io.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// cpuTime is the processor time of all processes of a target.
func cpuTime(t target) (time.Duration, error) { return harness.CPUTime(t.Pids()) }
