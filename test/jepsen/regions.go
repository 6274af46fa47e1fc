package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/test/wire"
)

// With regions each client belongs to one, and writes there. Copies may be late, so it reads at the home, and such a read counts only if the home hasn't
// changed meanwhile. So all workloads and their checks hold as they are. Faults that lose writes have a workload of their own (workload_places.go).

const (
	regionSecret = "the secret of these regions"
	orderTimeout = time.Minute
)

func regionName(i int) string { return fmt.Sprint("r", i) }

// order sends REGIONS to the first node that answers.
func (n *Nodes) order(timeout time.Duration, words ...string) (reply string, err error) {
	for _, addr := range n.addrs {
		var r wire.Reply
		if r, err = wire.Once(context.Background(), addr, timeout, append([]string{"REGIONS"}, words...)...); err == nil || r.IsError() {
			return string(r.Str), err
		}
	}
	return "", err
}

func (n *Nodes) status() (*roster.Status, error) {
	text, err := n.order(2*askTimeout, "JSON")
	if err != nil {
		return nil, err
	}
	st := &roster.Status{}
	return st, json.Unmarshal([]byte(text), st)
}

// meet makes the first cluster the home, and the others its copies.
func (w *World) meet(plan *Plan) error {
	for i, n := range w.regions {
		words := []string{"JOIN", regionName(i), w.regions[0].addrs[0]}
		if i == 0 {
			words = []string{"CREATE", regionName(i)}
		}
		if err := w.until(healTime, func() error { return second(n.order(orderTimeout, words...)) }); err != nil {
			return fmt.Errorf("%s doesn't begin: %w", regionName(i), err)
		}
	}
	_, err := w.settle()
	if err == nil && w.active != "" {
		if err = w.letAllWrite(); err == nil {
			_, err = w.settle()
		}
	}
	for _, f := range plan.Faults {
		if e := f.Events[0]; err == nil && e.Kind == "restored" && w.backup[e.Region] == "" {
			err = w.backUp(e.Region)
		}
	}
	return err
}

// settle waits until all regions take part, and agree on a home that writes. Those that were given up join again, and are returned.
func (w *World) settle() (givenUp []int, err error) {
	err = w.until(healTime, func() error {
		var all []*roster.Status
		for i, n := range w.regions {
			st, err := n.status()
			if err != nil {
				return fmt.Errorf("%s: %w", regionName(i), err)
			}
			all = append(all, st)
		}
		if i := slices.IndexFunc(all, func(st *roster.Status) bool { return st.Role == "given-up" }); i >= 0 {
			if !slices.Contains(givenUp, i) {
				givenUp = append(givenUp, i)
			}
			return errors.Join(fmt.Errorf("%s is given up", regionName(i)), w.rejoin(i, all))
		}
		for _, st := range all {
			unwell := func(r roster.Row) bool { return !r.Reached || !takesPart(r.Role) }
			waits := func(h roster.HomeRow) bool { return !h.Ready }
			if st.Home != all[0].Home || len(st.Regions) != len(all) || slices.ContainsFunc(st.Regions, unwell) || slices.ContainsFunc(st.Homes, waits) {
				return fmt.Errorf("the regions don't agree: %+v, %+v", *all[0], *st)
			}
		}
		home := slices.IndexFunc(all, func(st *roster.Status) bool { return st.Name == st.Home })
		w.home.Store(&home)
		return nil
	})
	return givenUp, err
}

// rejoin has a region come back that was given up.
func (w *World) rejoin(i int, all []*roster.Status) error {
	home := slices.IndexFunc(all, func(st *roster.Status) bool { return st.Name == st.Home && takesPart(st.Role) })
	if home < 0 {
		return errors.New("there is no home")
	}
	delete(w.backup, i) // it is of another region now
	return second(w.regions[i].order(orderTimeout, "JOIN", regionName(i), w.regions[home].addrs[0]))
}

// caughtUp waits until all copies have what the home had acknowledged before, and returns that time.
func (w *World) caughtUp() (int64, error) {
	if _, err := w.settle(); err != nil {
		return 0, err
	}
	at := w.history.Now()
	time.Sleep(100 * time.Millisecond)
	return at, w.until(healTime, func() error {
		for i, n := range w.regions {
			since := time.Duration(w.history.Now() - at)
			st, err := n.status()
			if err != nil {
				return err
			}
			if late := st.Regions[0].Late; late < 0 || time.Duration(late)*time.Millisecond > since {
				return fmt.Errorf("%s is late: %+v", regionName(i), st.Regions[0])
			}
		}
		return nil
	})
}

// equal waits until all nodes of all regions have the same data.
func (w *World) equal() error {
	if len(w.regions) == 1 {
		return nil
	}
	if _, err := w.settle(); err != nil {
		return err
	}
	return w.until(healTime, func() error {
		digests := map[string][]string{}
		for i, n := range w.regions {
			for node := range n.addrs {
				r, err := n.ask(node, "DEBUG", "DIGEST")
				if err != nil {
					return fmt.Errorf("%s: %w", regionName(i), err)
				}
				digests[string(r.Str)] = append(digests[string(r.Str)], fmt.Sprint(regionName(i), "/", node))
			}
		}
		if len(digests) > 1 {
			return fmt.Errorf("the regions differ: %v", digests)
		}
		return nil
	})
}

// needsNoHome are the steps that a copy answers by itself, and of which checks want that they see all.
var needsNoHome = strings.Fields("get list members look pending entries lease-info")

// resident is a client of a region, with one for each region that may be the home.
type resident struct {
	w       *World
	own     int
	clients []*Client
}

// do runs an operation where it belongs.
func (r *resident) do(steps []Step) Op {
	c, home := r.clients[r.w.regionFor(r.own, steps)], r.w.home.Load()
	if len(r.clients) == 1 || r.w.active != "" || slices.ContainsFunc(steps, func(s Step) bool { return !slices.Contains(needsNoHome, s.Do) }) {
		return c.Do(context.Background(), steps)
	}
	if home == nil {
		return Op{Outcome: Failed, Steps: steps}
	}
	c = r.clients[*home]
	c.counts = func() bool { return r.w.home.Load() == home }
	defer func() { c.counts = nil }()
	return c.Do(context.Background(), steps)
}

func (r *resident) close() {
	for _, c := range r.clients {
		c.close()
	}
}
