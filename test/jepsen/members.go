package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// changeMembers has the spare node join the cluster, or take the place of a member. If there is no spare, a member leaves, and
// is one. The command is repeated until it succeeds, for other faults may be in its way: heal waits for that. Clients don't ask a
// spare, since a node that is alone serves all slots.
func changeMembers(n *Nodes, e Event) error {
	spare, leaves, command := slices.Index(n.idle, true), e.Node, "remove"
	var args []string
	switch {
	case spare < 0:
		args = []string{n.addrs[e.Node]}
	case rand.New(rand.NewPCG(e.Draw, 3)).IntN(2) == 0:
		leaves, command, args = -1, "add", []string{n.addrs[spare]}
	default:
		command, args = "replace", []string{n.addrs[e.Node], n.addrs[spare]}
	}
	if spare >= 0 {
		if n.added == nil {
			n.added = map[int]bool{}
		}
		n.idle[spare], n.added[spare] = false, true
		if err := n.nodes[spare].Start(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), healTime)
	done := make(chan error, 1)
	// Ends when the command has succeeded, or with ctx. What heal waits for says so.
	go func() { done <- n.operate(ctx, leaves, command, args) }()
	n.changes = append(n.changes, func() error {
		defer cancel()
		if err := <-done; err != nil {
			return err
		}
		n.notes = append(n.notes, fmt.Sprintf("quorate cluster %s %s", command, strings.Join(args, " ")))
		if spare >= 0 {
			n.member[spare].Store(true)
		}
		if leaves >= 0 {
			if err := n.nodes[leaves].Kill(); err != nil {
				return err
			}
			n.member[leaves].Store(false)
			n.idle[leaves] = true
		}
		n.nameMembers()
		if leaves < 0 {
			return nil
		}
		return n.wipe(leaves)
	})
	return nil
}

// operate runs "quorate cluster", with each of the members in turn that stay, until that succeeds, or until the node that leaves has
// left: an attempt before may have done it although its answer was lost.
func (n *Nodes) operate(ctx context.Context, leaves int, command string, args []string) error {
	var last error
	for i := 0; ctx.Err() == nil; i = (i + 1) % len(n.addrs) {
		if i == leaves || !n.member[i].Load() {
			continue
		}
		path, line := n.net.Command(i, n.binary, append([]string{"cluster", command, "--server", n.addrs[i]}, args...)) // names lead there only
		out, err := exec.CommandContext(ctx, path, line...).CombinedOutput()
		if err == nil {
			return nil
		}
		if last != nil && leaves >= 0 && strings.Contains(string(out), "there is no node "+n.addrs[leaves]) {
			return nil
		}
		if ctx.Err() == nil {
			last = fmt.Errorf("%w: %s", err, out)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("quorate cluster %s %s doesn't succeed in %v: %w", command, strings.Join(args, " "), healTime, last)
}

// nth returns the member that a plan means by a number.
func (n *Nodes) nth(number int) int {
	for i := range n.member {
		if !n.member[i].Load() {
			continue
		}
		if number == 0 {
			return i
		}
		number--
	}
	return 0
}
