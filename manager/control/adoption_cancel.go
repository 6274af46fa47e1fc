package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Adoption turns a manually started server into a managed database: new nodes that the manager runs
// (members) join the server, and then its original nodes leave.
//
// This file cancels adoptions. Deleting a database during its adoption returns the server to
// unmanaged operation with its data. The managed members vote in that server, so deleting them
// immediately could lose data. The original nodes remove them first instead.
//
// That cannot finish if the original nodes are permanently lost, so a second request deletes the
// database normally. It must come after giveBackTimeout, because an earlier one may be a retry of
// the first request.

// giveBackTimeout is how long a cancellation is protected from a second deletion.
const giveBackTimeout = time.Minute

// GivesBack reports whether a request to delete d means canceling its adoption.
func GivesBack(d *state.Database) bool {
	return d.Adoption != nil && (!d.Adoption.Off || time.Since(d.Changed) < giveBackTimeout)
}

// CallOff marks an adoption as canceled. It fails if the original nodes are already being removed.
func CallOff(d *state.Database) ([]system.Event, error) {
	if d.Adoption.Off {
		return nil, &state.Problem{Code: "db_busy", Text: "the adoption is already being canceled", Busy: true}
	}
	if len(d.Adoption.Nodes) == 0 || slices.ContainsFunc(d.Members, func(m *state.Member) bool { return m.Joined }) {
		return nil, &state.Problem{Code: "db_busy", Text: "cannot cancel the adoption because the server's original nodes are already being removed: delete the database once it is active", Busy: true}
	}
	d.Adoption.Off, d.Changed, d.Reason = true, time.Now().UTC().Truncate(time.Second), "returning the server to unmanaged operation"
	return []system.Event{{Type: events.AdoptionCalledOff, Database: d.ID, Text: d.Wanted.Name}}, nil
}

// giveBack takes the next step in returning an adopted server, and finally deletes the database.
// Members that the server knows are removed while they run. The others are stopped one at a time and
// keep their data. If one has joined just before it stopped, the server may need its vote to remove
// it, so it is started again.
func (b *Databases) giveBack(ctx context.Context, s *state.State, d *state.Database) error {
	node, now, err := askOriginalNodes(ctx, d.Adoption)
	if err != nil {
		return Later(fmt.Sprintf("%s must remove the managed replicas first, but is not responding: %v. If it is permanently lost, delete the database again after a minute", node.Address, err))
	}
	c := adopt.Operator(d.Adoption, node)
	defer c.Close()
	for _, member := range d.Members {
		if member.Empty && now.Node(s.HostOf(d, member)) != "" {
			return b.edit(ctx, d, member, events.MembersChanged, func(_ *state.Database, then *state.Member) { then.Empty = false })
		}
	}
	for _, n := range now.Nodes {
		if slices.ContainsFunc(d.Adoption.Nodes, func(own *state.Former) bool { return own.ID == n.ID }) {
			continue
		}
		if err := c.Do(ctx, "CLUSTER", "DRAIN", n.ID, "REMOVE").Err(); err != nil {
			return err
		}
		return Later(node.Address + " is removing " + n.Address)
	}
	for _, member := range d.Members {
		switch {
		case !member.Empty:
			return b.edit(ctx, d, member, events.MemberEmpty, func(_ *state.Database, then *state.Member) { then.Empty = true })
		case b.mayRun(ctx, d, member):
			return Later(fmt.Sprintf("stopping the replica on node %d", member.Machine))
		}
	}
	// A member may have joined just before it was stopped.
	if now, err = shards.Ask(ctx, c); err != nil || len(now.Nodes) > len(d.Adoption.Nodes) {
		return Later("waiting for " + node.Address + " to remove a replica")
	}
	return b.editAdoption(ctx, d, events.AdoptionGivenBack, d.Wanted.Name, func(then *state.Database) { then.Status = state.Deleting })
}

// askOriginalNodes returns the first original node that responds, and the layout that it reports.
// If none does, it returns the last node and its error.
func askOriginalNodes(ctx context.Context, a *state.Adoption) (node *state.Former, now *shards.Layout, err error) {
	for _, node = range a.Nodes {
		c := adopt.Operator(a, node)
		now, err = shards.Ask(ctx, c)
		_ = c.Close() // the client is no longer used
		if err == nil {
			break
		}
	}
	return node, now, err
}

// deleteAdoptionUser removes the manager's user from a server that was returned. It precedes the last
// step of the deletion, so another manager repeats it if this one fails.
func (b *Databases) deleteAdoptionUser(ctx context.Context, d *state.Database) {
	if d.Adoption == nil || !d.Adoption.Off || len(d.Adoption.Nodes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout/2) // A lost server must not prevent the deletion.
	defer cancel()
	node, _, _ := askOriginalNodes(ctx, d.Adoption) // If none responds, the failure is logged below.
	c := adopt.Operator(d.Adoption, node)
	defer c.Close()
	if err := c.Do(ctx, "ACL", "DELUSER", adopt.User).Err(); err != nil {
		b.Log.Info("cannot delete the adoption user from a server whose adoption was canceled", "server", node.Address, "user", adopt.User, "reason", err)
	}
}

// mayRun is like runs, but also returns true for a machine that became unreachable recently: its
// member can still join while its manager restarts.
func (b *Databases) mayRun(ctx context.Context, d *state.Database, member *state.Member) bool {
	if b.Machines.Look(ctx, false)[member.Machine] == nil {
		return b.Machines.Away(member.Machine) < giveBackTimeout
	}
	return b.runs(ctx, d, member)
}
