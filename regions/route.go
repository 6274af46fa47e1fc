package regions

import (
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/transport"
)

// Where several regions write, each step of a client runs where its keys have their home, and here if they have none. Groups refuse a write if that isn't so any
// more. A read of keys that have a home by pattern counts if the roster is the same afterwards: a new home waits for the first group, too.

const (
	errTwoHomes  = "ERR The keys have different primary regions"
	errWatchHere = "ERR A transaction that runs in another region, the primary region of its keys, cannot watch only keys that have no primary region"
)

// route says where a step runs.
type route struct {
	to       stamp.Life // the ID of a region; 0: wherever its neighbours do
	waits    bool       // that region hasn't begun yet
	confirms bool       // it only reads, and must see all
	refusal  string     // it can't run anywhere
}

func (r *route) bind(to stamp.Life, ready bool) {
	if r.to != 0 && r.to != to {
		r.refusal = errTwoHomes
	}
	r.to, r.waits = to, r.waits || !ready
}

// isFree reports whether all regions write a key, which may have a home by pattern.
func isFree(s *state, h *roster.KeyHome) bool { return h == nil && s.All || h != nil && h.Region == 0 }

// routeOfKeys returns that of a step with some keys, and whether one of these is free. The home of all keys is only for writes: the others are copies.
func routeOfKeys(s *state, writes bool, each func(visit func(key []byte))) (r route, free bool) {
	named := false
	each(func(key []byte) {
		named = true
		switch h := s.HomeOf(key); {
		case isFree(s, h):
			free = true
		case h != nil:
			r.bind(h.Region, h.Ready)
			r.confirms = !writes
		case writes:
			r.bind(s.Home, s.Ready)
		}
	})
	if !named && writes && !s.All {
		r.bind(s.Home, s.Ready)
	}
	return r, free || !named && s.All
}

// routeOf returns that of a step.
func (ss *sessions) routeOf(s *state, op *fsm.Op, nearby bool) route {
	writes := stepNeedsHome(*op)
	switch {
	case op.Raw != nil:
		return route{}
	case nearby && !writes:
		return route{to: s.ID}
	}
	r, free := routeOfKeys(s, writes, func(visit func(key []byte)) {
		if len(s.Homes) == 0 {
			return
		}
		for _, key := range ss.home.keysOf(op.Watch) {
			visit(key)
		}
		op.Uses(func(db int, key []byte, _ fsm.Use) {
			if db < fsm.MostDatabases {
				visit(key)
			}
		})
	})
	if op.Stewarded() {
		r.bind(s.Home, s.Ready)
	}
	if r.to == 0 && (free || writes) {
		r.to = s.ID
	}
	if r.to == s.ID && (writes || r.confirms) && !ss.writesHere(s) {
		r.waits = true
	}
	if r.to != s.ID && op.Watch != nil && op.Watch.Any() && watchesFree(s, op.Watch) {
		r.refusal = errWatchHere
	}
	return r
}

func watchesFree(s *state, w *fsm.Watch) (free bool) {
	(&fsm.Op{Watch: w}).Uses(func(_ int, key []byte, _ fsm.Use) { free = free || isFree(s, s.HomeOf(key)) })
	return free
}

// routeOfUnit returns that of the first n steps, which go together.
func (ss *sessions) routeOfUnit(s *state, u *fsm.Unit) (r route, n int) {
	for n = range u.Ops {
		switch next := ss.routeOf(s, &u.Ops[n], u.Nearby); {
		case n == 0, r == route{} && !next.waits && next.refusal == "":
			r = next
		case next != r && (next != route{} || r.waits || r.refusal != ""):
			return r, n
		}
	}
	return r, len(u.Ops)
}

// run runs a unit by its route.
func (ss *sessions) run(s *state, local transport.Group, u *fsm.Unit, r route) error {
	switch {
	case r.refusal != "":
		return notRun(r.refusal)
	case s.Out && (r.waits || r.to != 0 && r.to != s.ID):
		return notRun(errGivenUp)
	case r.waits:
		return notRun(errNoHomeYet)
	case r.to != 0 && r.to != s.ID || ss.home.watches(u):
		return ss.home.do(s, r.to, u)
	case slices.ContainsFunc(u.Ops, stepNeedsHome):
		return ss.afterOwnWrites(s, u, local.Do)
	case !r.confirms:
		return ss.readLocally(s, u)
	}
	mark := u.Mark()
	err := readHere(local, u)
	if err != nil || u.Waiter != nil && u.Waiter.Blocked() {
		return err
	}
	if now, err := ss.ledger.fresh(); err != nil || now.epoch() != s.epoch() {
		u.Rewind(mark)
		return notRun(errNoHomeYet)
	}
	return nil
}

// watchesAt returns the region that watches keys, and whether it has begun.
func watchesAt(s *state, keys [][]byte) (stamp.Life, bool) {
	if !s.Merges {
		return s.Home, s.Ready
	}
	r, _ := routeOfKeys(s, true, func(visit func(key []byte)) {
		for _, key := range keys {
			visit(key)
		}
	})
	if r.to == 0 {
		return s.ID, true
	}
	return r.to, !r.waits
}
