package lending

import (
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// This file divides the keys of a cross-shard transaction by shard, so that each shard can be asked
// to lock and transfer its own. It also retries attempts that have had no effect, for example
// because a shard had no primary, a slot was migrating, or a command such as FLUSHALL had locked
// all keys. Slots can move between attempts, so a division is valid for only one slot map.

// A part holds the keys that a transaction uses and watches in one shard.
type part struct {
	group uint32
	keys  []fsm.NeededKey
	watch *WatchedPart // nil if no key in this shard is watched

	waitersBefore uint64 // which blocked clients pipelined scripts yield to; see pipeline.go

	asked []fsm.Op // read commands that the shard runs itself, to send replies instead of values
	proto int      // RESP version of their replies; see answers.go
}

// An operation is a cross-shard command or transaction, with the state that it keeps across
// retries.
type operation struct {
	*fsm.Unit
	own    partition       // its keys by shard, without those that are only watched
	linked []fsm.NeededKey // keys that its values name, such as compaction targets; see links.go

	pipeline *fsm.Pipeline // if set, Unit is the first of its units

	reservedForLocks int64 // bytes of the process's memory; see reserveKeys

	alone       bool // do not batch it: its last batch failed, perhaps due to another member
	lockInOrder bool // lock the shards one by one, and run in the highest; see lockOrder
}

// A partition caches the result of divide for one slot map.
type partition struct {
	slotMap *slots.Map // nil until first used
	parts   []part
}

// in returns the parts for slot map m, and recomputes them if the map has changed.
func (d *partition) in(m *slots.Map, op *fsm.Op, keys func() []fsm.NeededKey, linked ...fsm.NeededKey) ([]part, error) {
	if d.slotMap != m {
		parts, err := divide(m, keys(), linked, op)
		if err != nil {
			return nil, err
		}
		d.slotMap, d.parts = m, parts
	}
	return d.parts, nil
}

// divide splits keys by shard. The parts are in ascending order, which is the lock order. ops are
// the operations that use the keys, and linked are further keys that their values name.
func divide(m *slots.Map, keys, linked []fsm.NeededKey, ops ...*fsm.Op) ([]part, error) {
	// To avoid transferring large values, Plan marks the keys of which a shard may send only a
	// part, or which it may keep while it runs their commands itself. A shard reserves memory for
	// only one copy of a kept value. SendSharedSources therefore makes it send the values that
	// the transaction may copy several times.
	if m.Level.Has(rules.Delegation) {
		fsm.Plan(keys, ops, func(key []byte) uint32 { return m.Slots[hashslot.Of(key)] })
		fsm.SendSharedSources(keys, ops)
	}
	keys = fsm.AppendLinked(keys, linked, ops)
	// Nodes at lower feature levels do not understand the flags NoValue (lock the key without
	// sending its value) and Touches (count the use as an access for eviction).
	without, touches := m.Level.Has(rules.LendsWithoutValues), m.Level.Has(rules.KeepsForm)
	var parts []part
	for _, k := range keys {
		// The key is in the hidden metadata database, where ONCE stores replies. Lower feature
		// levels cannot transfer such keys.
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

// namedParts returns the parts of an operation, ignoring WATCH.
func (l *Coordinator) namedParts(s *operation) ([]part, error) {
	return s.own.in(l.n.Map(), &s.Ops[0], func() []fsm.NeededKey { return s.Ops[0].NeededKeys(fsm.MostDatabases) }, s.linked...)
}

// partsOf returns the parts of an operation, including its watched keys. These are not cached,
// because a watch can break at any time.
func (l *Coordinator) partsOf(s *operation) ([]part, error) {
	if s.pipelined() {
		return divide(l.n.Map(), keysOfAll(s.units()), s.linked)
	}
	op := &s.Ops[0]
	if op.Watch == nil {
		return l.namedParts(s)
	}
	watched := l.n.Watched(op.Watch)
	var keys []fsm.NeededKey
	for i := range watched {
		if watched[i].Broken {
			return nil, store.ErrWatched
		}
		for _, k := range watched[i].Keys {
			k.NoValue = true // The shard that holds the watch detects changes.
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
				return nil, store.ErrWatched // The key has moved to a shard that does not watch it.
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

// errLocked means that another transaction holds a key. The caller limits its attempts.
var errLocked = errors.New("a key is locked")

// errRetry means that a transaction did not run, for a transient reason.
var errRetry = errors.New("the transaction must be retried")

// errRetryNow is like errRetry, but needs no pause: the entry ran only earlier members of the
// batch, or the transaction has found linked keys that it must also lock.
var errRetryNow = errors.New("the transaction must be retried immediately")

// retryUntil repeats an attempt after transient errors. try also returns how long it has waited for
// locks. budget may be nil.
func (l *Coordinator) retryUntil(budget *retry.Budget, try func() (waited time.Duration, err error)) error {
	loop := dispatch.Loop{Budget: budget, Pause: dispatch.Every(retryAfter), Stop: l.n.Stopping()}
	return loop.Run(func() dispatch.Verdict {
		switch waited, err := try(); {
		case err == errRetryNow:
			return dispatch.Advanced()
		case err == store.ErrAllKeysLocked, err == errBacklog, err == errLocked: // All last for a limited time.
			return dispatch.Blocked()
		case err == errRetry, errors.Is(err, store.ErrUnserved):
			return l.failed(store.ErrNotLeader).After(waited)
		case errors.Is(err, store.ErrNotLeader), errors.Is(err, store.ErrNoQuorum):
			return l.failed(err).After(waited)
		default:
			return dispatch.Final(err)
		}
	})
}

// failed returns the verdict on an attempt that has had no effect.
func (l *Coordinator) failed(err error) dispatch.Verdict {
	if l.opt.RetriesEnded != nil && l.opt.RetriesEnded() {
		return dispatch.Final(store.ErrClosed)
	}
	return dispatch.Failed(err)
}
