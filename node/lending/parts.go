package lending

import (
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// part is what a transaction has to do with one group.
type part struct {
	group uint32
	keys  []fsm.NeededKey
	watch *WatchedPart // nil: none of the group's keys is watched

	waitersBefore uint64 // see fsm.Across

	asked []fsm.Op // commands that the group answers by itself: see answers.go
	proto int      // the version of RESP for that
}

// step is a unit's only step on its way through its attempts. It keeps its parts from one to the next.
type step struct {
	*fsm.Unit
	own    division        // of the keys that it names
	linked []fsm.NeededKey // See links.go.

	pipeline *fsm.Pipeline // if set, Unit is the first of its units

	alone  bool // it doesn't go with others: one of them was refused, and nobody knows which
	inTurn bool // it asks one group after the other
}

// division is how keys are divided among groups. It is found once for each slot map.
type division struct {
	by    *slots.Map // nil: not yet
	parts []part
}

// in returns the parts that keys have in the groups of a slot map.
func (d *division) in(m *slots.Map, op *fsm.Op, keys func() []fsm.NeededKey, linked ...fsm.NeededKey) ([]part, error) {
	if d.by != m {
		parts, err := divide(m, keys(), linked, op)
		if err != nil {
			return nil, err
		}
		d.by, d.parts = m, parts
	}
	return d.parts, nil
}

// divide divides keys among the groups that serve them, lowest first: in that order they are asked to lend.
// ops are the operations that use them, and linked are further keys that their values name.
func divide(m *slots.Map, keys, linked []fsm.NeededKey, ops ...*fsm.Op) ([]part, error) {
	if m.Level.Has(rules.Delegation) {
		fsm.Plan(keys, ops, func(key []byte) uint32 { return m.Slots[hashslot.Of(key)] })
		if headroom.Limited() {
			fsm.SendSharedSources(keys, ops)
		}
	}
	keys = fsm.AppendLinked(keys, linked, ops)
	without, touches := m.Level.Has(rules.LendsWithoutValues), m.Level.Has(rules.KeepsForm) // else other nodes don't know the form
	var parts []part
	for _, k := range keys {
		if k.DB >= fsm.MostDatabases && !m.Level.Has(rules.OnceAcross) {
			continue
		}
		k.NoValue, k.Touches = k.NoValue && without, k.Touches && touches
		group := m.Slots[hashslot.Of(k.Key)]
		if m.Groups[group] == nil {
			return nil, store.ErrUnserved
		}
		i := slices.IndexFunc(parts, func(p part) bool { return p.group == group })
		if i < 0 {
			i = len(parts)
			parts = append(parts, part{group: group})
		}
		parts[i].keys = append(parts[i].keys, k)
	}
	slices.SortFunc(parts, func(a, b part) int { return int(int64(a.group) - int64(b.group)) })
	return parts, nil
}

// named returns the parts of a step by the keys that it names.
func (l *Coordinator) named(s *step) ([]part, error) {
	return s.own.in(l.n.Map(), &s.Ops[0], func() []fsm.NeededKey { return s.Ops[0].NeededKeys(fsm.MostDatabases) }, s.linked...)
}

// partsOf returns the parts of a step, watched keys included: of these something may have changed at any time.
func (l *Coordinator) partsOf(s *step) ([]part, error) {
	if s.pipelined() {
		return divide(l.n.Map(), keysOfAll(s.units()), s.linked)
	}
	op := &s.Ops[0]
	if op.Watch == nil {
		return l.named(s)
	}
	watched := l.n.Watched(op.Watch)
	var keys []fsm.NeededKey
	for i := range watched {
		if watched[i].Broken {
			return nil, store.ErrWatched
		}
		for _, k := range watched[i].Keys {
			k.NoValue = true // whether it has changed is known where it is watched
			keys = append(keys, k)
		}
	}
	m := l.n.Map()
	parts, err := divide(m, op.NeededKeys(fsm.MostDatabases, keys...), s.linked, op)
	if err != nil {
		return nil, err
	}
	for i := range watched {
		w := &watched[i]
		for _, k := range w.Keys {
			if m.Slots[hashslot.Of(k.Key)] != w.Group {
				return nil, store.ErrWatched // the key has moved, and nobody watches it there
			}
		}
		for j := range parts {
			if parts[j].group == w.Group {
				parts[j].watch = w
			}
		}
	}
	return parts, nil
}

// errAgain says that a transaction didn't run, for a reason that passes.
var errAgain = errors.New("the transaction must be retried")

// errAtOnce is errAgain for a transaction whose entry has run only earlier ones of its batch.
var errAtOnce = errors.New("the transaction must be retried immediately")

// retryUntil repeats an attempt after transient errors. try also returns how long it has waited for
// locks. budget may be nil.
func (l *Coordinator) retryUntil(budget *retry.Budget, try func() (waited time.Duration, err error)) error {
	loop := dispatch.Loop{Budget: budget, Pause: dispatch.Every(retryAfter), Stop: l.n.Stopping()}
	return loop.Run(func() dispatch.Verdict {
		switch waited, err := try(); {
		case err == errAtOnce:
			return dispatch.Advanced()
		case err == store.ErrAllKeysLocked, err == errBacklog: // Both last for a limited time.
			return dispatch.Blocked()
		case err == errAgain, errors.Is(err, store.ErrUnserved):
			return dispatch.Failed(store.ErrNotLeader).After(waited)
		case errors.Is(err, store.ErrNotLeader), errors.Is(err, store.ErrNoQuorum):
			return dispatch.Failed(err).After(waited)
		default:
			return dispatch.Final(err)
		}
	})
}
