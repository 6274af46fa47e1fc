// Command mutate measures the tests. It makes random small changes to the code, called mutations,
// and reports those that no test notices.
//
//	make mutate MUTATE_ARGS='-seed 2'
//	make mutate MUTATE_ARGS='-n 10 -in ./internal/dispatch -tests ./internal/dispatch -server=false'
//	make mutate MUTATE_ARGS='-seed 2 -only ID -tests ./fsm'
//
// All drawn mutations are compiled into one build, each behind a run-time switch (operators.go,
// rewrite.go and package mutationswitch). search.go chooses the tests to run. The checkout is not
// changed, and an interrupted measurement continues when the same command is run again.
//
// Existing tools are too slow for this module. go-mutesting and ooze compile once for each
// mutation, and a change to package fsm recompiles most of the server. Gremlins with --schemata and
// go-mutants build once, but then run whole test programs for one mutation at a time. Each
// surviving mutation on a main path would thus cost a run of all tests, including those that start
// servers.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/overlay"
)

const (
	defaultPackages = "./fsm ./store ./internal/dispatch ./node/forward ./node/lending"
	// defaultTests adds the packages that use the mutated ones, and the tests of whole servers.
	defaultTests = defaultPackages + " ./node/... ./transport ./regions ./follow ./admin ./archive/... ./server" +
		" ./test/sim ./test/sim/explore ./test/compat ./test/compat/conversation ./test/e2e/... ./test/regions" +
		" ./test/jepsen ./test/types"
)

// options has the settings of a measurement. parseOptions describes them.
type options struct {
	root, dir, equivalent string
	packages, tests       []string
	run, skip             *regexp.Regexp
	args                  []string
	only                  []string
	seed                  uint64
	n, workers            int
	slack                 time.Duration
	server, list          bool
	progress              *progress
}

func main() {
	if err := start(); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func start() error {
	root, err := overlay.Root()
	if err != nil {
		return err
	}
	o, err := parseOptions(root, os.Args[1:], os.Stderr)
	if err != nil {
		return err
	}
	// The name is short, because it becomes part of the names of Unix sockets.
	scratch, err := sharedTempDir("", "m")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // A second signal ends the process at once.
	if err = mutate(ctx, o, scratch, os.Stdout); ctx.Err() != nil {
		return errors.New("interrupted: run the same command again to continue")
	}
	return err
}

// parseOptions reads the command line. Progress will be written to log.
func parseOptions(root string, args []string, log io.Writer) (o *options, err error) {
	o = &options{root: root, progress: &progress{out: log, began: time.Now()}}
	f := flag.NewFlagSet("mutate", flag.ExitOnError)
	f.IntVar(&o.n, "n", 100, "number of mutations to draw")
	f.Uint64Var(&o.seed, "seed", 1, "seed of the draw")
	packages := f.String("in", defaultPackages, "`packages` to mutate")
	only := f.String("only", "", "test only the mutations with these `IDs`, and ignore their earlier results")
	f.BoolVar(&o.list, "list", false, "print the drawn mutations without testing them")
	tests := f.String("tests", defaultTests, "`packages` whose tests run")
	run := f.String("run", "", "use only the top-level tests that match this `regexp`")
	skip := f.String("skip", "^$", "omit the top-level tests that match this `regexp`")
	testArgs := f.String("args", "", "further `arguments` of all test programs, such as -test.short")
	f.BoolVar(&o.server, "server", true, "build the server for the tests that start one")
	f.IntVar(&o.workers, "workers", runtime.NumCPU()+1, "number of tests that run at a time")
	f.DurationVar(&o.slack, "slack", 10*time.Second, "a test times out after three times its normal duration plus this")
	f.StringVar(&o.dir, "dir", filepath.Join(root, "bin", "mutate"), "`directory` for programs, results and the output of failed tests")
	f.StringVar(&o.equivalent, "equivalent", filepath.Join(root, "test", "mutate", "equivalent.txt"),
		"`file` that lists the mutations that do not change behavior")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q: separate the items of a list with commas", f.Arg(0))
	}
	if o.n < 0 || o.workers < 1 {
		return nil, errors.New("-n must not be negative, and -workers must be positive")
	}
	o.packages, o.tests, o.only, o.args = items(*packages), items(*tests), items(*only), strings.Fields(*testArgs)
	if o.run, err = regexp.Compile(*run); err != nil {
		return nil, err
	}
	o.skip, err = regexp.Compile(*skip)
	return o, err
}

// items splits a list at commas and spaces.
func items(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// mutate performs a measurement, and writes the report to out.
func mutate(ctx context.Context, o *options, scratch string, out io.Writer) error {
	equivalent, err := readEquivalent(o.equivalent)
	if err != nil {
		return err
	}
	module, all, err := findMutations(o.root, o.packages)
	if err != nil {
		return err
	}
	built, tested, err := choose(o, all)
	if err != nil {
		return err
	}
	o.progress.printf("chose %d of %d possible mutations", len(tested), len(all))
	if o.list {
		section(out, "Mutations", tested)
		return nil
	}
	s := &search{mutations: tested, workers: o.workers, slack: o.slack, logs: filepath.Join(o.dir, "logs"), progress: o.progress}
	if err := os.MkdirAll(s.logs, 0o755); err != nil {
		return err
	}
	suite, err := buildSuite(o, module, built, scratch)
	if err != nil {
		return err
	}
	s.tests = suite.tests
	s.run = func(t *test, on []*mutation, limit time.Duration) (trial, error) {
		r, err := suite.run(t, on, limit)
		// The signal has probably ended the test too, so its result must not be recorded.
		return r, cmp.Or(ctx.Err(), err)
	}
	if s.journal, err = openJournal(filepath.Join(o.dir, "journal.jsonl")); err != nil {
		return err
	}
	defer s.journal.file.Close()
	for _, id := range o.only {
		if err := s.journal.forget(s.tests, id); err != nil {
			return err
		}
	}
	if err := s.measure(); err != nil {
		return err
	}
	o.progress.printf("the output of failed tests is in %s", s.logs)
	if slices.Equal(o.packages, items(defaultPackages)) {
		stale := slices.DeleteFunc(slices.Sorted(maps.Keys(equivalent)), func(id string) bool { return find(all, id) != nil })
		section(out, "Listed as equivalent, but no longer in the code", stale)
	}
	_, err = io.WriteString(out, s.report(equivalent))
	return err
}

// choose returns the mutations to build, and those of them to test. With -only, the whole draw is
// still built, so that the compiled packages and the control pass of that draw are reused.
func choose(o *options, all []*mutation) (built, tested []*mutation, err error) {
	built = draw(all, o.seed, o.n)
	if len(o.only) == 0 {
		return built, built, nil
	}
	for _, id := range o.only {
		m := find(all, id)
		if m == nil {
			return nil, nil, fmt.Errorf("no mutation has the ID %s: its code has changed, or -in lacks its package", id)
		}
		if !slices.Contains(built, m) {
			built = append(built, m)
		}
		if !slices.Contains(tested, m) {
			tested = append(tested, m)
		}
	}
	return built, tested, nil
}

// find returns the mutation with an ID, or nil.
func find(mutations []*mutation, id string) *mutation {
	if i := slices.IndexFunc(mutations, func(m *mutation) bool { return m.id == id }); i >= 0 {
		return mutations[i]
	}
	return nil
}
