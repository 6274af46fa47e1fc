package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

const (
	looks  = 120 // during a soak, at the most one a second
	growth = 1.1 // of the last quarter's median over the second's that is none yet; a few more are noise as well
)

// kinds are what a node needs. Of each so many more are noise.
var kinds = []struct {
	name  string
	of    func(need) int64
	unit  int64
	noise int64
}{
	{"memory, MB", func(n need) int64 { return n.resident }, 1 << 20, 32 << 20},
	{"goroutines", func(n need) int64 { return n.goroutines }, 1, 20},
	{"descriptors", func(n need) int64 { return n.descriptors }, 1, 20},
	{"disk, MB", func(n need) int64 { return n.disk }, 1 << 20, 64 << 20},
}

// soak has clients work and compares what nodes need in the second and in the last quarter of the time.
func soak(ctx context.Context, c *harness.Cluster, clients int, length time.Duration) error {
	if reply, err := wire.Once(ctx, c.Addr(0), time.Minute, strings.Fields(createIndex)...); err != nil || reply.IsError() {
		return errors.Join(fmt.Errorf("cannot create the index: %s", reply.Str), err)
	}
	seen := make([][]need, c.Len())
	var failed error
	l := work(ctx, c, anyCommand, clients, 4, length, func(l *load) {
		every := max(length/looks, time.Second)
		for began := time.Now(); time.Since(began) < length-every && ctx.Err() == nil && failed == nil; {
			time.Sleep(every)
			for i := range seen {
				n, err := needOf(ctx, c, i)
				if err != nil {
					failed = errors.Join(err, c.Node(i).Crashed())
					return
				}
				seen[i] = append(seen[i], n)
			}
			if len(seen[0])%(looks/12) == 0 {
				n := seen[0][len(seen[0])-1]
				fmt.Printf("%8v  %d commands; node 0: %d MB, %d goroutines, %d descriptors, %d MB on disk\n",
					time.Since(began).Round(time.Second), l.done.Load(), n.resident>>20, n.goroutines, n.descriptors, n.disk>>20)
			}
		}
	})
	fmt.Println(l)
	if failed != nil || ctx.Err() != nil {
		return errors.Join(failed, ctx.Err())
	}
	return grown(seen)
}

// grown returns an error for each thing of which a node needs ever more, and prints all.
func grown(seen [][]need) error {
	var errs []error
	for i, all := range seen {
		quarter := len(all) / 4
		if quarter == 0 {
			return errors.New("too short a time to say anything")
		}
		for _, k := range kinds {
			middle := func(part []need) int64 {
				var v []int64
				for _, n := range part {
					v = append(v, k.of(n))
				}
				slices.Sort(v)
				return v[len(v)/2]
			}
			early, late := middle(all[quarter:2*quarter]), middle(all[len(all)-quarter:])
			fmt.Printf("node %d, %s: %d in the second quarter, %d in the last\n", i, k.name, early/k.unit, late/k.unit)
			if float64(late) > float64(early)*growth && late-early > k.noise {
				errs = append(errs, fmt.Errorf("node %d needs ever more %s: %d, then %d", i, k.name, early/k.unit, late/k.unit))
			}
		}
	}
	return errors.Join(errs...)
}
