package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/harness"
)

// regionFaults are those of runs with regions, beside all that happen within one.
//
//	apart, unheard      the links between a region and the others deliver nothing; nothing to it
//	far-lossy, far-slow they lose a fifth of their packets; all its nodes send 1 Mbit/s
//	region-full         all its disks are full
//	region-clock        all its clocks are an hour off
//	shards              it gets another number of shards
//	home                it becomes the home, of all keys or of some
//
// These lose writes, and are for the workloads places and shared:
//
//	promote             the home is cut off, and another region takes over
//	heirs               all regions are cut off from each other, and two take over
//	restored            all files of a region are put back from a backup, which is as old as the run
var regionFaults = map[string]fault{
	"apart":        {links: true, between: func(w *World, e Event) error { return w.cutOff(e.Region, 100, true) }},
	"unheard":      {links: true, between: func(w *World, e Event) error { return w.cutOff(e.Region, 100, false) }},
	"far-lossy":    {links: true, between: func(w *World, e Event) error { return w.cutOff(e.Region, 20, true) }},
	"far-slow":     {links: true, between: onAllNodes(func(n *Nodes, e Event) error { return n.net.Slow(e.Node) })},
	"region-full":  {links: true, between: onAllNodes(fill)},
	"region-clock": {build: true, between: onAllNodes(hourOff)},
	"shards":       {between: changeShards},
	"home":         {between: moveHome},
	"promote":      {links: true, forgets: true, between: promote},
	"heirs":        {links: true, forgets: true, between: promoteTwo},
	"restored":     {forgets: true, between: restore},
}

func onAllNodes(begin func(*Nodes, Event) error) func(*World, Event) error {
	return func(w *World, e Event) (err error) {
		n := w.regions[e.Region]
		for e.Node = range n.nodes {
			err = errors.Join(err, begin(n, e))
		}
		return err
	}
}

func hourOff(n *Nodes, e Event) error {
	const largest = 999 << 1 // see jump
	e.Draw = largest | e.Draw&1
	return stepClock(n, e)
}

// cutOff has so many of a hundred packets get lost that go to a region, and if both is set those that leave it.
func (w *World) cutOff(region, percent int, both bool) (err error) {
	each := len(w.regions[0].addrs)
	for in := region * each; in < (region+1)*each; in++ {
		for out := range w.net.Addrs() {
			if out/each == region {
				continue
			}
			if err = errors.Join(err, w.net.Lose(out, in, percent)); both {
				err = errors.Join(err, w.net.Lose(in, out, percent))
			}
		}
	}
	return err
}

func changeShards(w *World, e Event) error {
	n := w.regions[e.Region]
	if err := n.change(e.Node, "SHARDS", strconv.FormatUint(1+e.Draw%4, 10)); err != nil {
		w.note("shards: %v", err) // another move, or another fault, is in the way
	}
	return nil
}

// giveOrders sends REGIONS to some regions while the fault goes on. The replies are there when it is healed.
func (w *World) giveOrders(to []int, words ...string) (replies []string, answered []int64) {
	replies, answered = make([]string, len(to)), make([]int64, len(to))
	var wg sync.WaitGroup
	for i, region := range to {
		wg.Go(func() { // Ends within orderTimeout for each node; heal waits.
			replies[i], _ = w.regions[region].order(orderTimeout, words...) // another fault may be in the way
			answered[i] = w.history.Now()
		})
	}
	w.waits = append(w.waits, func() {
		done := make(chan struct{})
		go func() { wg.Wait(); close(done) }() // Ends with the orders.
		select {
		case <-done:
		case <-time.After(10 * time.Second): // they wait for the end of the other fault
		}
	})
	w.mends = append(w.mends, func() error { wg.Wait(); return nil })
	return replies, answered
}

func moveHome(w *World, e Event) error {
	w.home.Store(nil)
	w.giveOrders([]int{e.Node % len(w.regions)}, w.homeOrder(e)...)
	w.mends = append(w.mends, func() error {
		givenUp, err := w.settle()
		if len(givenUp) > 0 {
			return fmt.Errorf("regions %v were given up", givenUp)
		}
		return err
	})
	return nil
}

func promote(w *World, e Event) error {
	return w.takeOver(func(home int) ([]int, error) {
		return []int{(home + 1 + e.Region%(len(w.regions)-1)) % len(w.regions)}, w.cutOff(home, 100, true)
	})
}

func promoteTwo(w *World, e Event) error {
	return w.takeOver(func(int) (heirs []int, err error) {
		for i := range w.regions[1:] {
			err = errors.Join(err, w.cutOff(i, 100, true))
		}
		return []int{e.Region, (e.Region + 1) % len(w.regions)}, err
	})
}

var announcement = regexp.MustCompile(`acknowledged before (\S+) are here\.`)

// takeOver cuts links, has regions take over, and notes in the history what may be lost.
func (w *World) takeOver(cut func(home int) (heirs []int, err error)) error {
	safe, err := w.caughtUp()
	if err != nil {
		return err
	}
	heirs, err := cut(*w.home.Swap(nil))
	if err != nil {
		return err
	}
	time.Sleep(time.Second) // in which the home's own clients write
	replies, answered := w.giveOrders(heirs, "PROMOTE")
	w.mends = append(w.mends, func() error {
		givenUp, err := w.settle()
		if err != nil {
			return err
		}
		l := loss{From: safe, Took: w.history.Now(), GivenUp: givenUp}
		if i := slices.Index(heirs, *w.home.Load()); i >= 0 {
			if said := announcement.FindStringSubmatch(replies[i]); said != nil {
				at, err := time.Parse(time.RFC3339, said[1])
				if err != nil {
					return err
				}
				l.From, l.Took = max(safe, int64(at.Sub(w.history.start))), answered[i]
			}
		}
		w.note("%q; given up: %v", replies, givenUp)
		return l.note(w.history)
	})
	return nil
}

// copyFiles replaces a directory's files by those of another one. It may be a disk of its own.
func copyFiles(to, from string) error {
	files, err := filepath.Glob(filepath.Join(to, "*"))
	for _, f := range files {
		err = errors.Join(err, os.RemoveAll(f))
	}
	if out, failed := exec.Command("cp", "-a", "--sparse=always", from+"/.", to).CombinedOutput(); failed != nil {
		return fmt.Errorf("copy %s: %w: %s", from, failed, out)
	}
	return err
}

// backUp copies the files of all nodes of a region as they are at one moment.
func (w *World) backUp(region int) (err error) {
	n := w.regions[region]
	w.backup[region] = filepath.Join(n.dir, "backup")
	for i := range n.nodes {
		err = errors.Join(err, n.signal(i, syscall.SIGSTOP))
	}
	time.Sleep(100 * time.Millisecond) // system calls come to their end
	for i, disk := range n.disks {
		to := filepath.Join(w.backup[region], strconv.Itoa(i))
		err = errors.Join(err, os.MkdirAll(to, 0o700), copyFiles(to, disk))
	}
	for i := range n.nodes {
		err = errors.Join(err, n.signal(i, syscall.SIGCONT))
	}
	return err
}

func restore(w *World, e Event) error {
	n := w.regions[e.Region]
	err := n.complete(healTime)
	if err == nil && w.backup[e.Region] == "" {
		err = w.backUp(e.Region)
		time.Sleep(time.Second)
	}
	if err != nil {
		return err
	}
	safe, err := w.caughtUp()
	if err != nil {
		return err
	}
	home := *w.home.Swap(nil)
	err = n.kill()
	for i, disk := range n.disks {
		err = errors.Join(err, n.nodes[i].Note(harness.PutBack), copyFiles(disk, filepath.Join(w.backup[e.Region], strconv.Itoa(i))))
	}
	if home == e.Region || w.active != "" {
		err = errors.Join(err, loss{From: safe, Took: w.history.Now(), GivenUp: []int{e.Region}}.note(w.history))
	}
	w.mends = append(w.mends, func() error { return second(w.settle()) })
	return err
}
