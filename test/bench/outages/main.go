//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"time"
)

// options holds the command line.
type options struct {
	faults  []fault
	systems []system
	rounds  int
	limit   time.Duration
	latency time.Duration
	logs    string
}

func main() {
	log.SetFlags(0)
	o := options{faults: faults, systems: systems}
	listFlag("rows", &o.faults, func(f fault) string { return f.name })
	listFlag("systems", &o.systems, func(s system) string { return s.name })
	flag.IntVar(&o.rounds, "rounds", 3, "number of trials for each row and system")
	flag.DurationVar(&o.limit, "limit", time.Minute, "how long to wait for writes to recover")
	flag.DurationVar(&o.latency, "latency", 250*time.Millisecond, "longest latency that counts as normal, up to 1s")
	flag.StringVar(&o.logs, "logs", scratch, "`directory` for the nodes' logs; the default is temporary")
	flag.Parse()
	if o.rounds < 1 || o.limit <= 0 || flag.NArg() > 0 {
		log.Fatal("invalid command line: expected only options, with positive -rounds and -limit")
	}
	if err := isolate(o, run); err != nil {
		log.Fatal(err)
	}
}

// listFlag defines an option that reduces a list to the items that it names.
func listFlag[T any](option string, list *[]T, name func(T) string) {
	all := *list
	var names []string
	for _, item := range all {
		names = append(names, name(item))
	}
	flag.Func(option, "comma-separated `subset` of "+strings.Join(names, ","), func(value string) error {
		*list = nil
		for word := range strings.SplitSeq(value, ",") {
			i := slices.Index(names, word)
			if i < 0 {
				return fmt.Errorf("unknown name %q", word)
			}
			*list = append(*list, all[i])
		}
		return nil
	})
}

// run performs all trials and prints the table. The systems take turns, so that a change in the
// machine's load affects them alike. A failed trial does not prevent the others.
func run(ctx context.Context, o options) error {
	all := results{}
	started, failed := 0, false
	for _, f := range o.faults {
		for range o.rounds {
			for _, s := range o.systems {
				started++
				log.Printf("[%d/%d] %s, %s", started, len(o.faults)*o.rounds*len(o.systems), f.name, s.name)
				r, err := trial(ctx, o, f, s)
				if err != nil {
					log.Printf("  failed: %v", err)
					failed = true
					continue
				}
				log.Printf("  result: %v", r)
				at := cell{f.name, s.name}
				all[at] = append(all[at], r)
			}
		}
	}
	err := all.print(os.Stdout, o)
	if failed {
		return errors.Join(err, errors.New("the table omits failed trials: see their errors above"))
	}
	return err
}
