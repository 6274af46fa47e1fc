package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/harness"
)

// A server in plain mode may have several groups, between which its keys are divided. Its clients see no difference, so that runs
// with several differ from others in two ways only: what belongs together has keys in different slots, and slots may move all the time.

// apart takes the hash tags from the keys of a workload.
var apart = strings.NewReplacer("{", "", "}", "/")

// spread gives each key of an operation a slot of its own, unless its step is pinned.
func spread(steps []Step) {
	for i := range steps {
		if !steps[i].Pinned {
			steps[i].Key = apart.Replace(steps[i].Key)
		}
	}
}

// number returns the digit behind the name with which a key begins, also of one that was spread.
func number(key, name string) int { return int(strings.TrimPrefix(key, "{")[len(name)] - '0') }

// divide has the nodes divide the keys between so many groups.
func (n *Nodes) divide(groups int) error {
	if groups < 2 {
		return nil
	}
	return n.until(healTime, func() error {
		if err := n.change(0, "SHARDS", strconv.Itoa(groups)); err != nil {
			return err
		}
		return n.until(healTime, n.movesOver)
	})
}

// change gives a node an order about its slots.
func (n *Nodes) change(node int, order ...string) error {
	r, err := n.ask(node, append([]string{"CLUSTER", "MIGRATION"}, order...)...)
	if err == nil && r.IsError() {
		err = errors.New(string(r.Str))
	}
	return err
}

// movesOver returns nil when no slots are on their way.
func (n *Nodes) movesOver() error {
	for i, addr := range n.addrs {
		if !n.member[i].Load() {
			continue
		}
		if _, err := harness.Shards(context.Background(), addr); err != nil {
			return err
		}
	}
	return nil
}

// nothingLent returns nil when no group has lent keys to a transaction, or owes any.
func (n *Nodes) nothingLent() error {
	for i := range n.nodes {
		if !n.member[i].Load() {
			continue
		}
		groups, err := n.groups(i)
		if err != nil {
			return err
		}
		for name, g := range groups {
			if g["loans"] != "0" || g["debts"] != "0" {
				return fmt.Errorf("node %d, %s: %q loans and %q debts are left", i, name, g["loans"], g["debts"])
			}
		}
	}
	return nil
}

// shardCounts are the numbers of groups that a server gets while its slots move all the time, in turn.
var shardCounts = []int{2, 4, 3, 1, 3}

// mover has slots move all the time.
type mover struct {
	stop, done chan struct{}
	began      int // moves, or changes of the number of groups. Valid once done is closed.
}

const moverPause = 50 * time.Millisecond

// move begins that: the number of groups changes, and single nodes take some slots in between. Most orders are refused, as
// slots are on their way already, or another fault is in the way.
func (n *Nodes) move(seed uint64) *mover {
	m := &mover{stop: make(chan struct{}), done: make(chan struct{})}
	r := rand.New(rand.NewPCG(seed, 5))
	// Ends with stop; end waits.
	go func() {
		defer close(m.done)
		for {
			order := []string{"SHARDS", strconv.Itoa(shardCounts[m.began/2%len(shardCounts)])}
			if m.began%2 == 1 {
				first := r.IntN(hashslot.Count)
				order = []string{"IMPORT", strconv.Itoa(first), strconv.Itoa(min(first+r.IntN(2000), hashslot.Count-1))}
			}
			n.moving.Lock()
			if node := r.IntN(len(n.addrs)); n.member[node].Load() && n.change(node, order...) == nil {
				m.began++
			}
			n.moving.Unlock()
			select {
			case <-m.stop:
				return
			case <-time.After(moverPause):
			}
		}
	}()
	return m
}

// end stops the orders. Slots may still be on their way.
func (m *mover) end(n *Nodes) {
	close(m.stop)
	<-m.done
	n.notes = append(n.notes, fmt.Sprint("slots have moved ", m.began, " times"))
}
