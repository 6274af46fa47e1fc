package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// This file implements the subcommands add, remove, drain, replace and status of "quorate cluster".
// The cluster moves the replicas itself, so a subcommand requests a change and then polls until it
// is complete. A state is "confirmed" if a majority has verified that it is the newest. Group 0 is
// the control group, which stores the slot map. Every other Raft group is a shard.

// pollEvery is the interval for polling the cluster's state.
const pollEvery = 300 * time.Millisecond

// errDetached is returned if the user interrupts the wait for an operation.
var errDetached = errors.New("the operation continues in the background. Repeat the command to see its progress")

// until polls the cluster's confirmed state until done returns true or an error. It does not query
// the address without, which is that of a leaving node whose slot map may be stale.
func (c *Cluster) until(ctx context.Context, without string, done func(*node.State) (bool, error)) error {
	for {
		s, err := c.stateWithout(ctx, without)
		if err == nil && s.Confirmed == "no" {
			c.report(Event{Action: "wait", Text: "waiting for a majority of the cluster to report its state"})
		} else if err == nil {
			var finished bool
			if finished, err = done(s); finished {
				return err
			}
		}
		if ctx.Err() != nil || !retry.Sleep(ctx, pollEvery) {
			return errDetached
		}
		if err != nil {
			return err
		}
	}
}

// Add joins the standalone node at addr to the cluster. If replicaOf names a primary, the node
// becomes its replica.
func (c *Cluster) Add(ctx context.Context, addr, replicaOf string) error {
	s, err := c.confirmedState(ctx)
	if err != nil {
		return err
	}
	var master *node.NodeState
	if replicaOf != "" {
		if master, err = find(s, replicaOf); err != nil {
			return err
		}
	}
	added, err := c.join(ctx, s, addr)
	if err != nil {
		return err
	}
	if master == nil {
		text := added.Address + " has joined the cluster."
		if s.Mode == "cluster" && added.Slots == 0 && added.ReplicaOf == "" {
			text += ` It has no slots yet: run "quorate cluster rebalance" to give it some.`
		}
		c.report(Event{Action: "add", Done: true, Node: added.ID, Text: text})
		return nil
	}
	if added.ReplicaOf != master.ID {
		if err := c.replicate(ctx, c.addressOf(added), master.ID); err != nil {
			return err
		}
	}
	return c.until(ctx, "", func(s *node.State) (bool, error) {
		n := byID(s, added.ID)
		if n == nil {
			return true, fmt.Errorf("%s is no longer in the cluster", addr)
		}
		if n.ReplicaOf == "" || !replicatesAll(s, n.ID, n.ReplicaOf) && s.Complete != "yes" {
			c.report(Event{Action: "add", Node: n.ID, Text: "copying data to " + addr + " from " + master.Address})
			return false, nil
		}
		c.report(Event{Action: "add", Done: true, Node: n.ID, Text: addr + " is now a replica of " + master.Address + "."})
		return true, nil
	})
}

// replicate sends CLUSTER REPLICATE to addr. It retries while the node does not know the primary.
func (c *Cluster) replicate(ctx context.Context, addr, master string) error {
	for began := time.Now(); ; {
		_, err := c.askAt(ctx, addr, "CLUSTER", "REPLICATE", master)
		if err == nil || ctx.Err() != nil || time.Since(began) > retryTimeout || !strings.Contains(err.Error(), "Unknown node") {
			return err
		}
		if !retry.Sleep(ctx, pollEvery) {
			return ctx.Err()
		}
	}
}

// replicatesAll reports whether node id is up and a voter in every shard of the given primary. It
// returns false if that primary has no shards.
func replicatesAll(s *node.State, id, master string) bool {
	found := false
	for _, g := range s.Groups {
		if g.ID == 0 || g.Preferred != master {
			continue
		}
		i := slices.IndexFunc(g.Members, func(m node.MemberState) bool { return m.Node == id })
		if i < 0 || !g.Members[i].Voter || !g.Members[i].Up {
			return false
		}
		found = true
	}
	return found
}

// Remove moves a node's replicas to other nodes and removes it from the cluster. With force, it
// does so even if too few nodes remain to tolerate a failure.
func (c *Cluster) Remove(ctx context.Context, name string, force bool) error {
	s, n, err := c.named(ctx, name)
	if err != nil {
		return err
	}
	if err := checkRemaining(s, n, force); err != nil {
		return err
	}
	if err := c.drainNode(ctx, "remove", n, "REMOVE"); err != nil {
		return err
	}
	if err := c.awaitSettled(ctx, "remove", n.ID, "", ""); err != nil {
		return err
	}
	again := "; to reuse it as it is, send it CLUSTER RESET first."
	if s.Mode == "plain" {
		again = " before you reuse it."
	}
	c.report(Event{Action: "remove", Done: true, Node: n.ID,
		Text: n.Address + " has been removed from the cluster. Stop it and delete its data" + again})
	return nil
}

// Drain moves a node's replicas to other nodes, but keeps it as a member. force is as in Remove.
func (c *Cluster) Drain(ctx context.Context, name string, force bool) error {
	s, n, err := c.named(ctx, name)
	if err != nil {
		return err
	}
	if err := checkRemaining(s, n, force); err != nil {
		return err
	}
	if err := c.drainNode(ctx, "drain", n); err != nil {
		return err
	}
	c.report(Event{Action: "drain", Done: true, Node: n.ID,
		Text: fmt.Sprintf(`%s is drained. To place replicas on it again, run "quorate cluster drain --undo %s".`, n.Address, n.Address)})
	return nil
}

// Resume lets a drained or leaving node host replicas again.
func (c *Cluster) Resume(ctx context.Context, name string) error {
	s, n, err := c.named(ctx, name)
	if err != nil {
		return err
	}
	if _, err := c.ask(ctx, "", "CLUSTER", "DRAIN", n.ID, "STOP"); err != nil {
		return err
	}
	text := n.Address + " accepts replicas again."
	if len(slotsAfter(s)) > 1 && s.Placement != string(slots.Dense) {
		text = n.Address + ` will automatically receive replicas again, and then slots. If the slots stay uneven, run "quorate cluster rebalance".`
	}
	c.report(Event{Action: "resume", Done: true, Node: n.ID, Text: text})
	return nil
}

// Replace replaces the node dead, which may be permanently lost, with the node by. It first adds
// that node if necessary.
func (c *Cluster) Replace(ctx context.Context, dead, by string) error {
	s, old, err := c.named(ctx, dead)
	if err != nil {
		return err
	}
	successor, err := find(s, by)
	at := by
	if err == nil && successor.ID != old.ID {
		at = c.addressOf(successor)
	}
	if successor, err = c.join(ctx, s, at); err != nil { // For a member, this checks that it is up.
		return err
	}
	if successor.ID == old.ID {
		return fmt.Errorf("%s cannot replace itself: specify another node", old.Address)
	}
	if err := c.drainNode(ctx, "replace", old, "BY", successor.ID); err != nil {
		return err
	}
	if err := c.awaitSettled(ctx, "replace", old.ID, successor.ID, successor.Address); err != nil {
		return err
	}
	c.report(Event{Action: "replace", Done: true, Node: successor.ID,
		Text: fmt.Sprintf("%s has replaced %s. Do not restart the replaced node "+
			"with its old data: it is no longer in the cluster.", successor.Address, old.Address)})
	return nil
}

func (c *Cluster) named(ctx context.Context, name string) (*node.State, *node.NodeState, error) {
	s, err := c.confirmedState(ctx)
	if err != nil {
		return nil, nil, err
	}
	n, err := find(s, name)
	return s, n, err
}

// checkRemaining returns an error if too few data nodes would remain to tolerate a failure. Members
// count even if they are down. force skips the check, except for the last data node.
func checkRemaining(s *node.State, leaving *node.NodeState, force bool) error {
	others := 0
	for _, n := range s.Nodes {
		if n.ID != leaving.ID && n.State == "member" && n.Role != "witness" {
			others++
		}
	}
	if others == 0 {
		return fmt.Errorf(`%s is the last node that has the data: add another with "quorate cluster add" first`, leaving.Address)
	}
	// Removing a node that is already down costs no availability, and can shrink the quorum.
	gone := s.Mode == "plain" && !leaving.Up
	if force || gone || others >= slots.Replicas || leaving.State != "member" {
		return nil
	}
	return fmt.Errorf("only %s would have the data, but a cluster needs %d to survive the loss of "+
		`one: add a node with "quorate cluster add" first, or use --force`,
		count(others, "node"), slots.Replicas)
}

// drainNode sends CLUSTER DRAIN with the arguments in how, and waits until the node is drained or
// removed.
func (c *Cluster) drainNode(ctx context.Context, action string, n *node.NodeState, how ...string) error {
	at := c.addressOf(n)
	if _, err := c.ask(ctx, at, append([]string{"CLUSTER", "DRAIN", n.ID}, how...)...); err != nil {
		return err
	}
	return c.until(ctx, at, func(s *node.State) (bool, error) {
		now := byID(s, n.ID)
		switch {
		case now == nil, now.State == "drained":
			return true, nil
		case now.State == "member":
			return true, fmt.Errorf("%s stays in the cluster because the operation was canceled", n.Address)
		}
		text := fmt.Sprintf("%s still has %s", n.Address, copiesText(now.Groups))
		if now.Groups == 0 {
			text = "moving data from " + n.Address + " to other nodes"
		}
		if s.Reason != "" {
			text += " (" + cut(s.Reason, 60) + ")"
		}
		c.report(Event{Action: action, Node: n.ID, Text: text})
		return false, nil
	})
}

// awaitSettled waits until no Raft group includes the node left, and its successor by, if any, is a
// voter in all shards assigned to it. addr is the successor's address.
func (c *Cluster) awaitSettled(ctx context.Context, action, left, by, addr string) error {
	return c.until(ctx, "", func(s *node.State) (bool, error) {
		why := unsettled(s, left, by)
		if why == "" && s.Mode == "plain" {
			why = node.Unsettled(s, left)
		}
		if why == "" {
			return true, nil
		}
		if by != "" && byID(s, by) == nil {
			return true, fmt.Errorf("%s is no longer in the cluster", addr)
		}
		c.report(Event{Action: action, Node: left, Text: "waiting: " + fromLog.Replace(why)})
		return false, nil
	})
}

// unsettled returns the reason for which awaitSettled must keep waiting, or "".
func unsettled(s *node.State, left, by string) string {
	votes := 0
	for _, g := range s.Groups {
		if g.Leader == "" {
			return fmt.Sprintf("shard %d currently has no primary", g.ID)
		}
		for _, m := range g.Members {
			switch {
			case m.Node == left:
				return fmt.Sprintf("shard %d still needs the node that is leaving", g.ID)
			case m.Node != by || g.ID == 0: // Not every node votes in the control group.
			// In plain mode, the first shard has a replica on every node, but an odd number of voters.
			case !m.Up, !m.Voter && (s.Mode != "plain" || g.ID != slots.FirstGroup):
				return fmt.Sprintf("copying shard %d to the new node", g.ID)
			default:
				votes++
			}
		}
	}
	if n := byID(s, by); n != nil && votes < n.Groups {
		return fmt.Sprintf("the new node has %d of %s", votes, copiesText(n.Groups))
	}
	return ""
}

// settleTimeout is how long Status waits for a cluster whose nodes are all up to report full
// redundancy, which takes a moment after a change.
const settleTimeout = 1500 * time.Millisecond

// Status prints the cluster's state once.
func (c *Cluster) Status(ctx context.Context) error {
	s, err := c.State(ctx)
	for began := time.Now(); err == nil && s.Complete != "yes" && time.Since(began) < settleTimeout && allUp(s); s, err = c.State(ctx) {
		if !retry.Sleep(ctx, pollEvery) {
			return ctx.Err()
		}
	}
	if err != nil {
		return err
	}
	if c.JSON {
		return PrintJSON(c.Out, s)
	}
	return Print(c.Out, s)
}

func allUp(s *node.State) bool {
	return !slices.ContainsFunc(s.Nodes, func(n node.NodeState) bool { return !n.Up })
}

// encode writes a line of JSON.
func (c *Cluster) encode(v any) error { return json.NewEncoder(c.Out).Encode(v) }
