package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Adoption turns a manually started server into a managed database: new nodes that the manager runs
// (members) join the server, and then its original nodes leave. This file has the leading manager's
// steps. If an original node occupies the server's port on a machine, the member there starts on a
// temporary port (Member.Port). It later restarts on the server's port, so that clients keep their
// addresses.

// discoveryDelay is how long a member in cluster mode must run on its new port before the next
// member changes ports. Some client libraries refresh the topology only every ten seconds, and
// cannot recover if all addresses that they know are gone.
const discoveryDelay = 20 * time.Second

// beginStep does the adoption work that precedes querying the members, and reports whether
// reconciliation may continue.
func (b *Databases) beginStep(ctx context.Context, s *state.State, d *state.Database) (bool, error) {
	if d.Adoption.Off {
		return false, b.giveBack(ctx, s, d)
	}
	return true, b.movePorts(ctx, s, d)
}

// takeOver takes the next step of an adoption once the managed members have synced the server's
// data. It removes the original nodes, moves the members to the server's port, switches their links
// to the cluster's certificates, and finally deletes the adoption user.
func (b *Databases) takeOver(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, at *state.Member) error {
	if slices.ContainsFunc(d.Members, func(member *state.Member) bool { return !member.Joined && b.Machines.Up(member.Machine) }) {
		// From here on the relay may send clients to them.
		return b.editAdoption(ctx, d, events.AdoptionJoined, "the new replicas have synced the data", func(then *state.Database) {
			for _, member := range then.Members {
				member.Joined = member.Joined || now.Has(now.Node(s.HostOf(d, member)))
			}
		})
	}
	if len(d.Adoption.Nodes) > 0 {
		return b.removeOriginalNode(ctx, s, d, now, at, d.Adoption.Nodes[0])
	}
	if now.Complete != "yes" {
		return Later(now.Reason)
	}
	for _, member := range d.Members {
		if member.Port != 0 {
			if known, err := b.clientsKnow(ctx, s, d); !known {
				return errors.Join(Later("waiting for clients to discover the other replicas"), err)
			}
			return b.editAdoption(ctx, d, events.AdoptionPort, fmt.Sprintf("node %d takes over port %d", member.Machine, d.Wanted.Port), func(then *state.Database) {
				if same := then.MemberOn(member.Machine); same != nil {
					same.Port, then.Adoption.Moved = 0, time.Now().UTC().Truncate(time.Second)
				}
			})
		}
	}
	if done, err := b.secureLinks(ctx, s, d); !done || err != nil {
		return err
	}
	if _, err := b.operate(ctx, s, d, at, []any{"ACL", "DELUSER", adopt.User}); err != nil {
		return err
	}
	return b.editAdoption(ctx, d, events.DatabaseAdopted, d.Wanted.Name, func(then *state.Database) { then.Adoption, then.Reason = nil, "" })
}

// clientsKnow reports whether the members on the server's port have run for discoveryDelay. It uses
// their uptime instead of the time of the state change, because an original node may still have
// held the port, and restarts take time.
func (b *Databases) clientsKnow(ctx context.Context, s *state.State, d *state.Database) (bool, error) {
	if !d.Wanted.Cluster || d.Adoption.Moved.IsZero() {
		return true, nil
	}
	for _, member := range d.Members {
		if member.Port != 0 || !b.Machines.Up(member.Machine) {
			continue
		}
		texts, err := b.command(ctx, s, d, member, []any{"INFO", "server"})
		if err != nil {
			return false, err
		}
		if up := time.Duration(adopt.Number(adopt.ParseInfo(texts[0])["uptime_in_seconds"])) * time.Second; up < discoveryDelay {
			return false, nil
		}
	}
	return true, nil
}

// secureLinks switches the links between members to the machines' certificates, and reports whether
// the members now trust only the cluster's CA.
func (b *Databases) secureLinks(ctx context.Context, s *state.State, d *state.Database) (done bool, err error) {
	for _, member := range d.Members {
		r := b.Machines.Last(member.Machine)
		if r == nil || !b.Machines.Up(member.Machine) {
			return false, Later(fmt.Sprintf("node %d is unreachable; waiting to encrypt its links too", member.Machine))
		}
		files := host.MachineFiles(r.Dir)
		set := []any{"CONFIG", "SET", "quorate-peer-tls-cert-file", files.Certificate, "quorate-peer-tls-key-file", files.Key}
		if !d.Adoption.LinksByTheirs() {
			set = append(set, "quorate-peer-tls-ca-cert-file", files.Authorities, "tls-cluster", "yes")
		}
		if _, err := b.operate(ctx, s, d, member, set); err != nil {
			return false, err
		}
	}
	if !d.Adoption.LinksByTheirs() {
		return true, nil
	}
	return false, b.editAdoption(ctx, d, events.AdoptionCertificates, "the replicas now use the cluster's certificates", func(then *state.Database) {
		if then.Adoption.TLS != nil {
			then.Adoption.TLS.Left = true
		}
	})
}

// removeOriginalNode takes the next step in draining and removing a node of the adopted server.
func (b *Databases) removeOriginalNode(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, at *state.Member, node *state.Former) error {
	stage := now.State(node.ID)
	switch {
	case stage == "":
		return b.editAdoption(ctx, d, events.AdoptionLeft, node.Address+" was removed", func(then *state.Database) {
			then.Adoption.Nodes = slices.DeleteFunc(then.Adoption.Nodes, func(n *state.Former) bool { return n.ID == node.ID })
		})
	case stage == "drained" && !node.Drained:
		return b.editAdoption(ctx, d, events.AdoptionDrained, node.Address+" was drained", func(then *state.Database) {
			for _, n := range then.Adoption.Nodes {
				n.Drained = n.Drained || n.ID == node.ID
			}
		})
	// In cluster mode the node is not shut down here: it votes until it is removed, and then exits.
	case stage == "drained" && !d.Wanted.Cluster && now.Up(node.ID) && adopt.End(ctx, d.Adoption, node):
		return Later("waiting for " + node.Address + " to shut down")
	// A dead node cannot be drained. The server refuses its removal if no other node has its data.
	case stage == "drained", !now.Up(node.ID):
		if _, err := b.operate(ctx, s, d, at, []any{"CLUSTER", "DRAIN", node.ID, "REMOVE"}); err != nil {
			return err
		}
		return Later("removing " + node.Address)
	case stage == "member" && now.Complete != "yes":
		return Later(now.Reason)
	case stage == "member":
		if _, err := b.operate(ctx, s, d, at, []any{"CLUSTER", "DRAIN", node.ID}); err != nil {
			return err
		}
	}
	return Later("draining " + node.Address)
}

// editAdoption commits a change to a database, unless its adoption has ended or it is being
// deleted.
func (b *Databases) editAdoption(ctx context.Context, d *state.Database, what, text string, edit func(*state.Database)) error {
	_, err := b.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		then := s.Databases[d.ID]
		if then == nil || then.Adoption == nil || then.Status == state.Deleting {
			return nil, nil
		}
		then.Reason = text // shown to users as progress
		edit(then)
		return []system.Event{{Type: what, Database: d.ID, Text: text}}, nil
	})
	return err
}

// movePorts restarts a member that should take over the database's port, once that port is free on
// its machine.
func (b *Databases) movePorts(ctx context.Context, s *state.State, d *state.Database) error {
	for _, member := range d.Members {
		if member.Port != 0 || !member.Joined || !b.Machines.Up(member.Machine) {
			continue
		}
		// A reply is the text of a list: [port 19999].
		is, err := b.command(ctx, s, d, member, []any{"CONFIG", "GET", "port"})
		if err != nil {
			return errors.Join(Later(fmt.Sprintf("starting the replica on node %d", member.Machine)), err)
		}
		if is[0] == "[port "+strconv.Itoa(s.Machines[member.Machine].Port(d.Wanted.Port))+"]" {
			continue
		}
		if taken := b.Machines.Taken(ctx, []int{member.Machine}, d.Wanted.Port); taken != "" {
			return Later(taken)
		}
		if err := b.Machines.Restart(ctx, member.Machine, state.ServerName(d.ID, member)); err != nil {
			return err
		}
		return Later(fmt.Sprintf("starting the replica on node %d at port %d", member.Machine, d.Wanted.Port))
	}
	return nil
}
