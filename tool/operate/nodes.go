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

// pollEvery is the pause between two looks at what is under way.
const pollEvery = 300 * time.Millisecond

// errGoesOn is returned when somebody doesn't want to wait any longer.
var errGoesOn = errors.New("the operation continues in the background. Repeat the command to see its progress")

// until looks at the cluster until done says so. Nodes that are about to leave aren't asked: their map may be old.
func (c *Cluster) until(ctx context.Context, without string, done func(*node.State) (bool, error)) error {
	for {
		s, err := c.stateWithout(ctx, without)
		if err == nil && s.Confirmed == "no" {
			c.report(Event{Action: "wait", Text: "waiting for a majority of the cluster to report its state"})
		} else if err == nil {
			var through bool
			if through, err = done(s); through {
				return err
			}
		}
		if ctx.Err() != nil || !retry.Sleep(ctx, pollEvery) {
			return errGoesOn
		}
		if err != nil {
			return err
		}
	}
}

// Add makes a node that was started alone a member, and with replicaOf the replica of a master.
func (c *Cluster) Add(ctx context.Context, addr, replicaOf string) error {
	s, err := c.newest(ctx)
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
		if n.ReplicaOf == "" || !hasCopy(s, n.ID, n.ReplicaOf) && s.Complete != "yes" {
			c.report(Event{Action: "add", Node: n.ID, Text: "copying data to " + addr + " from " + master.Address})
			return false, nil
		}
		c.report(Event{Action: "add", Done: true, Node: n.ID, Text: addr + " is now a replica of " + master.Address + "."})
		return true, nil
	})
}

// replicate has the node at an address be a master's replica. It may not know that one yet.
func (c *Cluster) replicate(ctx context.Context, addr, master string) error {
	for began := time.Now(); ; {
		_, err := c.askAt(ctx, addr, "CLUSTER", "REPLICATE", master)
		if err == nil || ctx.Err() != nil || time.Since(began) > patience || !strings.Contains(err.Error(), "Unknown node") {
			return err
		}
		if !retry.Sleep(ctx, pollEvery) {
			return ctx.Err()
		}
	}
}

// hasCopy reports whether a node votes in every group of a master, and has its data.
func hasCopy(s *node.State, id, master string) bool {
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

// Remove has a node give everything to others and leave the cluster. With force also if the rest can't do without a node then.
func (c *Cluster) Remove(ctx context.Context, name string, force bool) error {
	s, n, err := c.named(ctx, name)
	if err != nil {
		return err
	}
	if err := enough(s, n, force); err != nil {
		return err
	}
	if err := c.vacate(ctx, "remove", n, "REMOVE"); err != nil {
		return err
	}
	if err := c.settled(ctx, "remove", n.ID, "", ""); err != nil {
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

// Drain has a node give everything to others and stay a member.
func (c *Cluster) Drain(ctx context.Context, name string, force bool) error {
	s, n, err := c.named(ctx, name)
	if err != nil {
		return err
	}
	if err := enough(s, n, force); err != nil {
		return err
	}
	if err := c.vacate(ctx, "drain", n); err != nil {
		return err
	}
	c.report(Event{Action: "drain", Done: true, Node: n.ID,
		Text: fmt.Sprintf(`%s is drained. To place replicas on it again, run "quorate cluster drain --undo %s".`, n.Address, n.Address)})
	return nil
}

// Resume has a node that was drained, or that is about to leave, get replicas again.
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

// Replace has one node take the place of another, which may be gone for good. The new one is added if it isn't a member.
func (c *Cluster) Replace(ctx context.Context, dead, by string) error {
	s, old, err := c.named(ctx, dead)
	if err != nil {
		return err
	}
	heir, err := find(s, by)
	at := by
	if err == nil && heir.ID != old.ID {
		at = c.addressOf(heir)
	}
	if heir, err = c.join(ctx, s, at); err != nil { // also if it is a member: it has to be there
		return err
	}
	if heir.ID == old.ID {
		return fmt.Errorf("%s cannot replace itself: specify another node", old.Address)
	}
	if err := c.vacate(ctx, "replace", old, "BY", heir.ID); err != nil {
		return err
	}
	if err := c.settled(ctx, "replace", old.ID, heir.ID, heir.Address); err != nil {
		return err
	}
	c.report(Event{Action: "replace", Done: true, Node: heir.ID,
		Text: fmt.Sprintf("%s has replaced %s. Do not restart the replaced node "+
			"with its old data: it is no longer in the cluster.", heir.Address, old.Address)})
	return nil
}

func (c *Cluster) named(ctx context.Context, name string) (*node.State, *node.NodeState, error) {
	s, err := c.newest(ctx)
	if err != nil {
		return nil, nil, err
	}
	n, err := find(s, name)
	return s, n, err
}

// enough returns an error if the cluster couldn't do without a node any more when this one has given up its replicas.
func enough(s *node.State, leaving *node.NodeState, force bool) error {
	others := 0
	for _, n := range s.Nodes {
		if n.ID != leaving.ID && n.State == "member" && n.Role != "witness" {
			others++
		}
	}
	if others == 0 {
		return fmt.Errorf(`%s is the last node that has the data: add another with "quorate cluster add" first`, leaving.Address)
	}
	gone := s.Mode == "plain" && !leaving.Up // the others do without it already, and need fewer votes then
	if force || gone || others >= slots.Replicas || leaving.State != "member" {
		return nil
	}
	return fmt.Errorf("only %s would have the data, but a cluster needs %d to survive the loss of "+
		`one: add a node with "quorate cluster add" first, or use --force`,
		count(others, "node"), slots.Replicas)
}

// vacate has a node give up its replicas, and waits until it has none.
func (c *Cluster) vacate(ctx context.Context, action string, n *node.NodeState, how ...string) error {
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

// settled waits until no group counts on the vote of a node that has left, and the one in its place, if there is one, votes and has the
// data wherever the map wants it.
func (c *Cluster) settled(ctx context.Context, action, left, by, addr string) error {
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

// unsettled returns what is still to come after a node has left, "" if nothing. It is a pure function.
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
			case m.Node != by || g.ID == 0: // not all nodes vote about the slot map
			case !m.Voter || !m.Up:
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

// settling is how long the cluster may need after a change to know whether it is complete.
const settling = 1500 * time.Millisecond

// Status prints how the cluster is, once.
func (c *Cluster) Status(ctx context.Context) error {
	s, err := c.State(ctx)
	for began := time.Now(); err == nil && s.Complete != "yes" && time.Since(began) < settling && allUp(s); s, err = c.State(ctx) {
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
