package control

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file carries out a user's request to move a database's primary to another machine. The
// request is stored in Database.Lead. The leading manager calls failOver repeatedly, because
// FAILOVER only starts the transfer, which may time out. An error of type Later means "still
// waiting". Failover after a crash needs no manager: the servers elect a primary themselves.

// failOver takes the next step of a manual failover to the machine d.Lead. It clears the request
// when the failover succeeds, times out or becomes impossible.
func (b *Databases) failOver(ctx context.Context, s *state.State, d *state.Database, at *state.Member) error {
	member := d.MemberOn(d.Lead)
	if member == nil || member.Leaving || !b.Machines.Up(member.Machine) {
		return b.endFailover(ctx, d, events.FailoverFailed, "WARNING", fmt.Sprintf("node %d can no longer become the primary of %s", d.Lead, d.Wanted.Name))
	}
	if d.LeadUntil.IsZero() {
		return b.editLead(ctx, d, system.Event{Type: events.FailoverBegins}, func(then *state.Database) { then.LeadUntil = time.Now().UTC().Add(failoverTimeout) })
	}
	// Ask the target itself, because other members may have a stale view of the leader.
	texts, err := b.command(ctx, s, d, member, []any{"CLUSTER", "STATE"})
	if err != nil {
		return err
	}
	own, err := shards.Parse(texts[0])
	if err != nil {
		return err
	}
	wanted := own.Node(s.HostOf(d, member))
	for _, g := range own.Groups {
		if g.ID == firstShard && g.Leader == wanted && wanted != "" {
			return b.endFailover(ctx, d, events.FailoverDone, "INFO", fmt.Sprintf("node %d is now the primary of %s", d.Lead, d.Wanted.Name))
		}
	}
	if time.Now().After(d.LeadUntil) {
		return b.endFailover(ctx, d, events.FailoverFailed, "WARNING", fmt.Sprintf("node %d did not become the primary of %s within %s", d.Lead, d.Wanted.Name, failoverTimeout))
	}
	to := s.Machines[member.Machine]
	_, err = b.operate(ctx, s, d, at, []any{"FAILOVER", "TO", to.Address, to.Port(d.PortOf(member)), "TIMEOUT", attemptTimeout.Milliseconds()})
	if err != nil && !strings.Contains(err.Error(), "already in progress") {
		return err
	}
	return Later(fmt.Sprintf("failing over to node %d", d.Lead))
}

const (
	firstShard      = 1                // the Raft group of a single-shard database
	attemptTimeout  = 10 * time.Second // for one FAILOVER command
	failoverTimeout = time.Minute      // for all attempts together
)

// endFailover clears the failover request and logs its outcome.
func (b *Databases) endFailover(ctx context.Context, d *state.Database, what, severity, text string) error {
	return b.editLead(ctx, d, system.Event{Type: what, Severity: severity, Text: text}, func(then *state.Database) { then.Lead, then.LeadUntil = 0, time.Time{} })
}

func (b *Databases) editLead(ctx context.Context, d *state.Database, what system.Event, edit func(*state.Database)) error {
	_, err := b.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		then := s.Databases[d.ID]
		if then == nil || then.Lead != d.Lead {
			return nil, nil
		}
		edit(then)
		what.Database, what.Machine = d.ID, d.Lead
		return []system.Event{what}, nil
	})
	return err
}
