package regions

import (
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/transport"
)

// When several regions write, each operation runs in the primary region ("home") of its keys, or
// locally if they have none. The region membership assigns primary regions by key pattern. Shards
// refuse a write whose route is outdated. A read of keys that a pattern assigns to a region must be
// linearizable, so it is valid only if the membership is unchanged afterwards. That check suffices
// because a new primary region writes only after all shards of all regions know of the change,
// including the one that stores the membership here. Until it has also received the earlier writes
// of its keys, it is not "ready", and their operations are retried.

const (
	errTwoPrimaries = "ERR The keys have different primary regions"
	errWatchHere    = "ERR A transaction that runs in another region, the primary region of its keys, cannot watch only keys that have no primary region"
)

// A route determines where an operation runs.
type route struct {
	to       stamp.Life // A region ID, or 0 to run with the adjacent operations of the batch.
	waits    bool       // That region is not ready yet.
	confirms bool       // A linearizable read, after which the membership is checked.
	refusal  string     // The error reply if the operation cannot run anywhere.
}

// bind requires the operation to run in a region. It is refused if it already requires another.
func (r *route) bind(to stamp.Life, ready bool) {
	if r.to != 0 && r.to != to {
		r.refusal = errTwoPrimaries
	}
	r.to, r.waits = to, r.waits || !ready
}

// isActiveActive reports whether all regions write a key. h is its matching pattern, or nil.
func isActiveActive(s *state, h *roster.KeyHome) bool {
	return h == nil && s.All || h != nil && h.Region == 0
}

// routeOfKeys returns the route for an operation's keys, and whether any of them is active-active.
// Keys that match no pattern need the primary region only for writes; secondary regions read them
// locally.
func routeOfKeys(s *state, writes bool, each func(visit func(key []byte))) (r route, free bool) {
	named := false
	each(func(key []byte) {
		named = true
		switch h := s.HomeOf(key); {
		case isActiveActive(s, h):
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

// routeOf returns the route of an operation. nearby means that the client accepts stale local
// reads.
func (ss *sessions) routeOf(s *state, op *fsm.Op, nearby bool) route {
	writes := opNeedsPrimary(*op)
	switch {
	case op.Raw != nil: // The reply is already known.
		return route{}
	case nearby && !writes:
		return route{to: s.ID}
	}
	r, free := routeOfKeys(s, writes, func(visit func(key []byte)) {
		if len(s.Homes) == 0 {
			return
		}
		for _, key := range append(ss.forwarder.keysOf(op.Watch), watchedHere(op.Watch)...) {
			visit(key)
		}
		op.Uses(func(db int, key []byte, _ fsm.Use) {
			if db < fsm.MostDatabases { // Otherwise it is a hidden metadata key.
				visit(key)
			}
		})
	})
	// Only the primary region of the database changes function libraries.
	if op.Stewarded() {
		r.bind(s.Home, s.Ready)
	}
	if r.to == 0 && (free || writes) {
		r.to = s.ID
	}
	if r.to == s.ID && (writes || r.confirms) && !ss.writesHere(s) {
		r.waits = true
	}
	// Active-active keys are watched in this region, where another one cannot check them. Without
	// an error, the transaction would be aborted on every retry. If a watched key has moved to
	// another region since WATCH, a retry can succeed.
	hasPrimary := func(key []byte) bool { return !isActiveActive(s, s.HomeOf(key)) }
	if here := watchedHere(op.Watch); r.to != s.ID && len(here) > 0 && !slices.ContainsFunc(here, hasPrimary) {
		r.refusal = errWatchHere
	}
	return r
}

// watchHere watches keys in this region's shards, and records them for watchedHere.
func watchHere(local transport.Group, w *fsm.Watch, db int, keys [][]byte) error {
	if w.InRegion == nil {
		w.InRegion = map[string]struct{}{}
	}
	for _, key := range keys {
		w.InRegion[string(key)] = struct{}{}
	}
	return local.Watch(w, db, keys)
}

// watchedHere returns the keys that w watches in this region. w may be nil.
func watchedHere(w *fsm.Watch) (keys [][]byte) {
	if w == nil {
		return nil
	}
	for key := range w.InRegion {
		keys = append(keys, []byte(key))
	}
	return keys
}

// routeOfUnit returns the route of a batch's first n operations, which can run together because
// they have the same route. An operation with the zero route is a read. It joins its neighbors if
// they can run now, in a region that cannot miss the client's own writes. This region always
// qualifies. The primary region of the database does if it is ready, and the read is limited to the
// keys that it names, which only that region writes.
func (ss *sessions) routeOfUnit(s *state, u *fsm.Unit) (r route, n int) {
	homeQualifies := s.Ready
	joinable := func(r route) bool {
		return !r.waits && r.refusal == "" && (r.to == 0 || r.to == s.ID || r.to == s.Home && homeQualifies)
	}
	for n = range u.Ops {
		op := &u.Ops[n]
		next := ss.routeOf(s, op, u.Nearby)
		if next == (route{}) && mayReadUnnamedKeys(op) {
			homeQualifies = false
		}
		blocks := u.Waiter != nil && n == len(u.Ops)-1 // It would be forwarded without the reads.
		switch {
		case n == 0, r == route{} && joinable(next) && !blocks:
			r = next
		case next != r && (next != route{} || !joinable(r)):
			return r, n
		}
	}
	return r, len(u.Ops)
}

func mayReadUnnamedKeys(op *fsm.Op) bool {
	return op.Uses(func(int, []byte, fsm.Use) {}) != fsm.NamedKeys || anyCommand(op, runsScript)
}

// run executes a batch according to its route. Every local batch goes through afterOwnWrites,
// directly or in readLocally, so that it does not miss a write that was forwarded from this region
// and acknowledged, but has not been replicated back yet.
func (ss *sessions) run(s *state, local transport.Group, u *fsm.Unit, r route) error {
	switch {
	case r.refusal != "":
		return notRun(r.refusal)
	case s.Out && (r.waits || r.to != 0 && r.to != s.ID):
		return notRun(errRemoved)
	case r.waits:
		return notRun(errPrimaryNotReady)
	case r.to != 0 && r.to != s.ID || ss.forwarder.watches(u):
		return ss.forwarder.do(s, r.to, u)
	case slices.ContainsFunc(u.Ops, opNeedsPrimary):
		return ss.afterOwnWrites(s, u, local.Do)
	case !r.confirms:
		return ss.readLocally(s, u)
	}
	return ss.afterOwnWrites(s, u, func(part *fsm.Unit) error { return ss.readConfirmed(s, local, part) })
}

// readConfirmed runs a local batch with a linearizable read (route.confirms). Its replies are
// discarded if the membership has changed, and errPrimaryNotReady makes the caller route the batch
// again.
func (ss *sessions) readConfirmed(s *state, local transport.Group, u *fsm.Unit) error {
	mark := u.Mark()
	err := readHere(local, u)
	if err != nil || u.Waiter != nil && u.Waiter.Blocked() {
		return err
	}
	if now, err := ss.membership.fresh(); err != nil || now.epoch() != s.epoch() {
		u.Rewind(mark)
		return notRun(errPrimaryNotReady)
	}
	return nil
}

// watchesAt returns the region in which keys must be watched, and whether it is ready.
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
