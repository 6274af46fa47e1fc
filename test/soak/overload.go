package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/test/harness"
)

const (
	collapse = 2        // times less than before would be one
	perConn  = 64 << 10 // bytes that a connection may cost a node
)

// overloaded compares a few clients with many that send pipelines, and looks at a few again. With handsOver there is one election, in the first part.
func overloaded(ctx context.Context, c *harness.Cluster, few, many int, length time.Duration, handsOver bool) error {
	before, err := terms(ctx, c)
	if err != nil {
		return err
	}
	var errs []error
	rate := map[string]float64{}
	held := map[string]int64{}
	for _, part := range []struct {
		name           string
		clients, depth int
	}{{"first", few, 1}, {"overload", many, 16}, {"after", few, 1}} {
		began := time.Now()
		l := work(ctx, c, command, part.clients, part.depth, length, func(*load) {
			for time.Since(began) < length && ctx.Err() == nil {
				time.Sleep(min(time.Second, length/10))
				for i := range c.Len() {
					if n, err := harness.ResidentBytes([]int{c.Node(i).Pid()}); err == nil {
						held[part.name] = max(held[part.name], n)
					}
				}
			}
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		rate[part.name] = float64(l.done.Load()) / time.Since(began).Seconds()
		fmt.Printf("%-8s %5d clients: %.0f/s, %v, a node has %d MB at the most\n", part.name, part.clients, rate[part.name], l, held[part.name]>>20)
		if was := before; handsOver && part.name == "first" {
			if before, err = terms(ctx, c); err != nil || before == was {
				return errors.Join(errors.New("the leader with the slow disk hasn't handed over"), err)
			}
		}
	}
	for _, part := range []string{"overload", "after"} {
		if rate[part] < rate["first"]/collapse {
			errs = append(errs, fmt.Errorf("throughput has collapsed: %.0f/s, then %.0f/s (%s)", rate["first"], rate[part], part))
		}
	}
	if limit := held["first"]*2 + int64(many)*perConn; held["overload"] > limit {
		errs = append(errs, fmt.Errorf("a node took %d MB, more than %d", held["overload"]>>20, limit>>20))
	}
	after, err := terms(ctx, c)
	if err == nil && after != before {
		err = fmt.Errorf("there was an election:%s, then%s", before, after)
	}
	return errors.Join(append(errs, err)...)
}
