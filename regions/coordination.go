package regions

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// This file keeps leases, change capture (CHANGES) and search indexes away from regions whose release
// does not support them, since any region may have to take over.

const errLeaseLevel = "ERR LEASE ACQUIRE needs feature level 7 in all regions: upgrade the other regions first"

func acquiresLease(op fsm.Op) bool { return op.AcquiresLease() }

// lacksLeases reports whether u acquires a lease although a region is known not to support them. If
// that region became the primary region, the lease would not expire until it was upgraded. A region
// that has not answered yet does not count, so that its outage cannot block all leases.
func (ss *sessions) lacksLeases(s *state, u *fsm.Unit) bool {
	return slices.ContainsFunc(u.Ops, acquiresLease) && ss.forwarder.heartbeats.anyLacks(s, rules.Leases)
}

// AnyLacks reports whether another region is known to be below a feature level.
func (r *Regions) AnyLacks(level rules.Level) bool {
	s := r.membership.now()
	return s.hasRegions() && r.heartbeats.anyLacks(s, level)
}

func (g *heartbeater) anyLacks(s *state, level rules.Level) bool {
	for _, m := range s.Members {
		if a := g.of(m.ID); m.ID != s.ID && !a.heard.IsZero() && !a.level.Has(level) {
			return true
		}
	}
	return false
}

// coordination reports whether a shard with a replica on this node has leases or captures. A region
// of an earlier release may not join then, and captures also rule out several writing regions.
func (r *Regions) coordination() (leases, captures bool) {
	for _, g := range r.opt.Server.Replicas() {
		g.View(func(m *fsm.Machine) {
			held, _ := m.Leases().Counts()
			leases, captures = leases || held > 0, captures || len(m.Captures().Definitions()) > 0
		})
	}
	return leases, captures
}

// hasIndexes reports whether a shard with a replica on this node has search indexes.
func (r *Regions) hasIndexes() (found bool) {
	for _, g := range r.opt.Server.Replicas() {
		g.View(func(m *fsm.Machine) { found = found || len(m.Catalog().Indexes) > 0 })
	}
	return found
}

var errActiveCaptures = errors.New("only one region can write while captures exist: remove them with CHANGES DROP first")
