package control

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

// The cluster's certificate authority (CA) is replaced in steps (trust/replace.go). Each machine
// reports which CAs it trusts and which one signed its certificate. The leading manager takes the
// next step when all machines have completed the previous one.

// reloadDelay is the time allowed for servers to load changed certificates. They check every
// second.
const reloadDelay = 10 * time.Second

// Authority rotates the cluster's CA. Safe for concurrent use.
type Authority struct {
	Cluster  Cluster
	Machines Machines
}

// lagging returns the machines that do not trust all current CAs yet, and those whose certificate
// is not from the signing CA yet.
func (a *Authority) lagging(s *state.State) (trusted, shown []int) {
	wanted, signer := trust.Digest(trust.Trusted(&s.Cluster)), trust.Digest(s.Cluster.Authority.Certificate)
	for _, id := range s.MachineIDs() {
		now := host.Trust{}
		if a.Machines.Met(id) {
			now = a.Machines.Last(id).Trust
		}
		soon := now.For < int64(reloadDelay/time.Second)
		if soon || now.Trusted != wanted {
			trusted = append(trusted, id)
		}
		if soon || now.Signer != signer {
			shown = append(shown, id)
		}
	}
	return trusted, shown
}

// next returns the step that can be taken now.
func (a *Authority) next(s *state.State) trust.Step {
	trusted, shown := a.lagging(s)
	return trust.Next(&s.Cluster, len(trusted) == 0, len(shown) == 0, time.Now())
}

// Task returns the task that advances a CA rotation.
func (a *Authority) Task() Task {
	return Task{
		Name: "replace the certificate authority",
		Due:  func(s *state.State, _ int) bool { return a.next(s) != trust.Stay },
		Step: func(ctx context.Context, s *state.State, _ int) error {
			step := a.next(s)
			_, err := a.Cluster.Change(ctx, "", func(now *state.State) ([]system.Event, error) {
				if trust.Trusted(&now.Cluster) != trust.Trusted(&s.Cluster) {
					return nil, nil // a concurrent change came first
				}
				return takeStep(now, step, time.Now())
			})
			return err
		},
	}
}

func takeStep(s *state.State, step trust.Step, now time.Time) ([]system.Event, error) {
	c := &s.Cluster
	switch step {
	case trust.Introduce:
		next, err := trust.NewAuthority(c.ID, now)
		if err != nil {
			return nil, err
		}
		c.NextAuthority = &next
		return []system.Event{{Type: events.AuthorityCreated, Text: "a new CA was created: clients that verify certificates need the new ca.pem"}}, nil
	case trust.Sign:
		c.FormerAuthority, c.Authority, c.NextAuthority, c.NextSigns = c.Authority.Certificate, *c.NextAuthority, nil, false
		return []system.Event{{Type: events.AuthoritySigns, Text: "the new CA now issues the machines' certificates"}}, nil
	case trust.Extend:
		extended, err := trust.AsOf(*c, now)
		if err != nil {
			return nil, err
		}
		*c = extended
		return []system.Event{{Type: events.AuthorityCreated, Text: "the CA had expired and was extended: clients that verify certificates need the new ca.pem"}}, nil
	case trust.Forget:
		c.FormerAuthority = ""
		return []system.Event{{Type: events.AuthorityReplaced, Text: "the old CA is no longer trusted"}}, nil
	}
	return nil, nil
}

// Replace makes a new certificate authority, which is trusted beside the old one.
func (a *Authority) Replace(ctx context.Context, who string) error {
	_, err := a.Cluster.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		if s.Cluster.NextAuthority != nil || s.Cluster.FormerAuthority != "" {
			return nil, &state.Problem{Code: "authority_busy", Text: "a CA replacement is already in progress", Busy: true}
		}
		return takeStep(s, trust.Introduce, time.Now())
	})
	return err
}

// Retire allows the new CA to sign as soon as all machines trust it. The old CA is dropped
// afterwards.
func (a *Authority) Retire(ctx context.Context, who string) error {
	reports := a.Machines.Look(ctx, false)
	_, err := a.Cluster.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		if s.Cluster.NextAuthority == nil && s.Cluster.FormerAuthority == "" {
			return nil, state.Invalid("no_new_authority", "there is no new CA to switch to: create one first")
		}
		if s.Cluster.NextAuthority == nil || s.Cluster.NextSigns {
			return nil, nil // already in progress
		}
		for _, id := range s.MachineIDs() {
			if reports[id] == nil {
				return nil, state.Invalid("node_away", "node %d is unreachable and would not trust the new CA when it returns: start it, or remove it from the cluster", id)
			}
		}
		s.Cluster.NextSigns = true
		return []system.Event{{Type: events.AuthorityRetires, Text: "switching to the new CA"}}, nil
	})
	return err
}

// Waiting names the machines for which the rotation waits, or returns "".
func (a *Authority) Waiting(s *state.State) string {
	trusted, shown := a.lagging(s)
	if s.Cluster.NextAuthority == nil {
		trusted = shown
	}
	if s.Cluster.NextAuthority == nil && s.Cluster.FormerAuthority == "" || len(trusted) == 0 {
		return ""
	}
	var names []string
	for _, id := range trusted {
		names = append(names, fmt.Sprint("node ", id))
	}
	return "for " + strings.Join(names, " and ")
}
