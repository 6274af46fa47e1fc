// Command catch checks that the tests detect planted bugs. Package planted defines the bugs, and
// bugs.go lists the tests that should detect each. Those tests first run without a bug and must
// pass. They then run once with each bug enabled.
//
//	go run ./test/catch [-only TEXT] [-jobs 2] [-logs DIR] [-dir DIR] [-control=false]
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"
)

var (
	onlyFlag = flag.String("only", "", "only bugs whose name has this text")
	jobsFlag = flag.Int("jobs", 2, "processes at a time")
	dirFlag  = flag.String("dir", "", "directory in which the built tests stay for the next time; \"\": none")
	control  = flag.Bool("control", true, "run the tests without a bug first")
	logsFlag = flag.String("logs", "", "directory for the output of the tests that find a bug; \"\": none is kept")
)

func main() {
	flag.Parse()
	var chosen []entry
	for _, e := range bugs {
		if strings.Contains(string(e.bug), *onlyFlag) {
			chosen = append(chosen, e)
		}
	}
	missed, err := measure(chosen)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	if err != nil || missed > 0 {
		os.Exit(1)
	}
}

// measure prints the table and returns how many bugs weren't found.
func measure(chosen []entry) (missed int, err error) {
	began, busy := time.Now(), load()
	b, err := build(chosen)
	if err != nil {
		return 0, err
	}
	defer b.remove()
	built := time.Now()
	if *control {
		if err := b.control(chosen); err != nil {
			return 0, err
		}
	}
	checked := time.Now()
	found := make([]finding, len(chosen))
	each(len(chosen), func(i int) { found[i] = b.find(chosen[i]) })
	fmt.Println("| bug | found by | seconds |\n|---|---|---|")
	for i, e := range chosen {
		by := found[i].by
		if by == "" {
			by = "**nothing**"
			missed++
		}
		fmt.Printf("| %s | %s | %.1f |\n", e.bug, by, found[i].took.Seconds())
	}
	fmt.Printf("\n%d of %d were found, in %s: %s to build the tests, %s to run them without a bug and %s with one. "+
		"There were %d processors, and before it began a load of %s.\n", len(chosen)-missed, len(chosen),
		time.Since(began).Round(time.Second), built.Sub(began).Round(time.Second), checked.Sub(built).Round(time.Second),
		time.Since(checked).Round(time.Second), runtime.NumCPU(), busy)
	return missed, nil
}

// load returns how many processes have wanted a processor in the last minute, as the kernel counts them.
func load() string {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	minute, _, _ := strings.Cut(string(b), " ")
	return minute
}

// each calls f for 0 to n-1, several at a time.
func each(n int, f func(int)) {
	next := make(chan int)
	var wg sync.WaitGroup
	for range *jobsFlag {
		wg.Go(func() { // ends with the last number
			for i := range next {
				f(i)
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	wg.Wait()
}
