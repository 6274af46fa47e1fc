package regions

import (
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

const errLeaseLevel = "ERR LEASE ACQUIRE needs feature level 7 in all regions: upgrade the other regions first"

func acquiresLease(op fsm.Op) bool { return op.AcquiresLease() }

// lacksLeases reports whether u acquires a lease although a region is known not to support them. If
// that region became the primary region, the lease would not expire until it was upgraded. A region
// that has not answered yet does not count, so that its outage cannot block all leases.
func (ss *sessions) lacksLeases(s *state, u *fsm.Unit) bool {
	if !slices.ContainsFunc(u.Ops, acquiresLease) {
		return false
	}
	for _, m := range s.Members {
		if a := ss.home.greeter.of(m.ID); m.ID != s.ID && !a.heard.IsZero() && !a.level.Has(rules.Leases) {
			return true
		}
	}
	return false
}

// hasLeases reports whether a shard with a replica on this node has leases.
func (r *Regions) hasLeases() (found bool) {
	for _, g := range r.opt.Server.Replicas() {
		g.View(func(m *fsm.Machine) {
			leases, _ := m.Leases().Counts()
			found = found || leases > 0
		})
	}
	return found
}
