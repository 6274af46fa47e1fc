// Command catch checks that the tests detect planted bugs.
//
// The directory bugs defines each bug as edits of the product's source, and lists the tests that
// should detect it; bugs.go describes the format. The edits reach the compiler through an overlay,
// so the product itself contains none of them. The tests first run without a bug and must pass.
// They then run once with each bug enabled.
//
//	go run ./test/catch [-only TEXT] [-jobs 2] [-logs DIR] [-dir DIR] [-control=false]
//
// To try any other test against a bug, set QUORATE_PLANTED to the bug's sentence and build with the
// overlay. Servers that the test builds inherit it through GOFLAGS.
//
//	export QUORATE_PLANTED='a flush writes no reset'
//	GOFLAGS="-overlay=$(go run ./test/catch -overlay)" go test -count=1 -tags hooks ./fsm
package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/catch/planted"
	"github.com/quorate/quorate/test/overlay"
)

var (
	onlyFlag    = flag.String("only", "", "only bugs whose sentence contains this text")
	jobsFlag    = flag.Int("jobs", 2, "processes at a time")
	dirFlag     = flag.String("dir", "", "directory in which the overlay and the built tests stay for the next time")
	controlFlag = flag.Bool("control", true, "run the tests without a bug first")
	logsFlag    = flag.String("logs", "", "directory for the output of the tests that find a bug")
	overlayFlag = flag.Bool("overlay", false, "only write the overlay to -dir or bin/planted, and print its path")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	root, err := overlay.Root()
	if err != nil {
		return err
	}
	bugs, err := readBugs(bugFiles)
	if err != nil {
		return err
	}
	if *overlayFlag {
		return printOverlay(root, bugs)
	}
	dir := *dirFlag
	if dir == "" {
		if dir, err = os.MkdirTemp("", "catch-"); err != nil {
			return err
		}
		defer os.RemoveAll(dir)
	}
	// The overlay has all bugs, so that the build cache serves every choice of them.
	o, err := writeOverlay(root, dir, bugs)
	if err != nil {
		return err
	}
	chosen := slices.DeleteFunc(bugs, func(b bug) bool { return !strings.Contains(b.sentence, *onlyFlag) })
	if len(chosen) == 0 {
		return fmt.Errorf("no planted bug contains %q: see test/catch/bugs", *onlyFlag)
	}
	return measure(o, chosen)
}

// printOverlay implements -overlay. It rejects an unknown bug in the environment, which would
// otherwise look like one that the tests miss.
func printOverlay(root string, bugs []bug) error {
	if s := os.Getenv(planted.Env); s != "" && !slices.ContainsFunc(bugs, func(b bug) bool { return b.sentence == s }) {
		return fmt.Errorf("%s is %q, which is no planted bug: use a whole sentence from test/catch/bugs", planted.Env, s)
	}
	o, err := writeOverlay(root, cmp.Or(*dirFlag, filepath.Join(root, "bin", "planted")), bugs)
	if err != nil {
		return err
	}
	fmt.Println(o.Path())
	return nil
}

// measure tries the chosen bugs and prints a table. It returns an error if one is not detected.
func measure(o *overlay.Overlay, chosen []bug) error {
	began, busy := time.Now(), load()
	b, err := build(o, chosen)
	if err != nil {
		return err
	}
	built := time.Now()
	if *controlFlag {
		if err := b.control(chosen); err != nil {
			return err
		}
	}
	checked := time.Now()
	found := make([]finding, len(chosen))
	if err := each(len(chosen), func(i int) (err error) {
		found[i], err = b.find(chosen[i])
		return err
	}); err != nil {
		return err
	}
	missed := 0
	fmt.Println("| bug | result | seconds |\n|---|---|---|")
	for i, f := range found {
		if f.by == "" {
			missed++
		}
		fmt.Printf("| %s | %s | %.1f |\n", chosen[i].sentence, cmp.Or(f.by, "**not found**"), f.took.Seconds())
	}
	fmt.Printf("\n%d of %d were found, in %s: %s to build the tests, %s to run them without a bug and %s with one. "+
		"There were %d processors, and before it began a load of %s.\n", len(chosen)-missed, len(chosen),
		time.Since(began).Round(time.Second), built.Sub(began).Round(time.Second), checked.Sub(built).Round(time.Second),
		time.Since(checked).Round(time.Second), runtime.NumCPU(), busy)
	if missed > 0 {
		return fmt.Errorf("the tests have missed %d of %d planted bugs", missed, len(chosen))
	}
	return nil
}

// load returns the kernel's load average of the last minute.
func load() string {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	minute, _, _ := strings.Cut(string(b), " ")
	return minute
}
