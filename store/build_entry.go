package store

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/scratch"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store/fault"
)

// This file builds a shard's next Raft entry from the queued requests, each of which is a batch of
// one client's commands (fsm.Unit). All replicas must get the same result, so the primary also logs
// its own decisions, such as the time, the random seed, evictions and memory limits. A waiter is a
// client that is blocked in a command such as BLPOP. As in Redis, it must be served directly after
// the write that unblocks it, so a batch may be cut there and continue in the next entry.
//
// The primary logs most of its decisions as internal operations in front of the clients' commands
// (the preface). fsm.Known drops those that the cluster's feature level does not allow yet, because
// a replica of an older release could not apply them.

// proposal is an entry in flight, with the requests that wait for it.
type proposal struct {
	requests []*request
	units    []*fsm.Unit
	head     []byte // the entry's first line, which no other entry has
	applied  bool

	// For a primary that is deposed meanwhile; see doubt.go.
	term    uint64 // the term that the entry names, or 0
	serving bool   // the replica was serving in that term, so the waiters are of that term too
	void    bool   // it was applied in another term, without an effect; guarded by Group.mu
	skipped bool   // a snapshot may have replaced it; guarded by Group.mu

	served  []*fsm.Unit         // the elements of units that belong to waiters
	waits   map[string]struct{} // keys on which the entry's commands may block
	closed  bool                // nothing may follow in the entry
	now     int64               // the entry's time, in Unix ms
	short   bool                // memory is low, so writes may be refused
	cut     *request            // the last request, if the entry contains only its start
	upTo    int                 // index of the first operation of cut that is left out
	cutPart *fsm.Unit           // the last part of cut in the entry

	// For scripts while clients are blocked; see blocked_scripts.go.
	guard      guard
	level      rules.Level
	waitHashes []fsm.KeyHash // of waits

	// For entries that wait for disk space on other nodes; see stuck.go.
	began  time.Time
	bytes  int
	behind []*request // requests for the following entries
	left   bool       // its clients were answered; guarded by Group.mu while the entry is in flight
}

// isEntry reports whether data is this proposal's entry. The first line contains the proposer's
// origin and a sequence number.
func (b *proposal) isEntry(data []byte) bool {
	return len(data) >= len(b.head) && string(data[:len(b.head)]) == string(b.head)
}

// expirePerEntry is how many expired keys any entry may delete.
const expirePerEntry = 20

// seedFor returns the random seed for an entry.
func seedFor(reqs []*request) uint64 {
	for _, q := range reqs {
		if q.unit.Seed != 0 {
			return q.unit.Seed
		}
	}
	return rand.Uint64()
}

// draft is an entry that is being written.
type draft struct {
	*proposal
	text    []byte
	db      int    // database of the last command
	applied uint64 // index of the state that it will run on
	holds   bool   // the feature level allows recording fsm.Unit.Held
	ordered bool   // the feature level allows skipping the rest of a batch; see fsm.Order
}

// newDraft starts an entry for reqs. dst is an empty buffer, or nil.
func newDraft(b *proposal, dst []byte, s *preface, reqs []*request) draft {
	if dst == nil {
		dst = scratch.Bytes(128 + int(requestBytes(reqs)))
	}
	d := draft{proposal: b, text: fsm.AppendHeader(dst, s.head), applied: s.head.Applied, holds: s.head.Rules.Has(rules.NamesHolds),
		ordered: s.head.Rules.Has(rules.OrderedUnits)}
	b.head, b.term = append([]byte(nil), d.text...), s.head.Term
	d.addOwn(s.clock)
	d.addOwn(s.databases)
	return d
}

// add appends a batch to the entry. A command that runs in several shards while it keeps them
// paused has the ID of that pause in Unit.Held. The ID is logged so that a reader of all shards'
// logs can tell which batches were one command.
func (d *draft) add(u *fsm.Unit) {
	if u.Held != 0 && d.holds {
		d.text = fsm.AppendHeld(d.text, u.Held)
	}
	d.text, d.db = fsm.AppendUnit(d.text, u, d.db, d.now, d.applied)
	d.units = append(d.units, u)
}

// addOrdered adds u, a part of the batch whole, so that the operations after a script are skipped
// if the script must be retried, for example with keys of another shard (fsm/ordered.go). The same
// applies to a write that may change keys which its arguments do not name (WritesLinks), as TS.ADD
// does with the destination of a compaction rule.
func (d *draft) addOrdered(u, whole *fsm.Unit) {
	if !d.ordered || whole.Order == fsm.Unordered || len(whole.Ops) == 1 || !u.RunsScript() && !u.WritesLinks() {
		d.add(u)
		return
	}
	d.addOwn([]fsm.Op{fsm.Ordered(whole.Order)})
	d.add(u)
	d.addOwn([]fsm.Op{fsm.Ordered(fsm.Unordered)})
}

// addOwn adds operations that the group itself puts into the entry, if there are any.
func (d *draft) addOwn(steps []fsm.Op) {
	if len(steps) > 0 {
		d.add(ownUnit(steps))
	}
}

// buildEntry builds an entry from the waiters that can be served and from reqs, and returns the
// remaining requests. The entry ends early after an operation that may unblock a waiter.
// Transactions with watched keys must start an entry (watched.go), and evictions may need an entry
// of their own.
func (g *Group) buildEntry(dst []byte, reqs []*request) (*proposal, []byte, []*request) {
	g.seq++
	b := &proposal{}
	reqs, decidable := g.watchesFirst(reqs)
	s := g.preface(reqs, true)
	b.now, b.short = s.head.Time, len(s.limits) > s.estimates
	b.level, b.serving = s.head.Rules, s.serving
	g.Blocked.claim(b, b.now) // Puts the waiters that can be served now into b.served.
	if len(reqs) == 0 && len(b.served) == 0 {
		return nil, dst, nil
	}
	d := newDraft(b, dst, &s, reqs)
	for _, u := range b.served {
		d.add(u)
	}
	if s.alone {
		d.add(ownUnit(s.limits))
		return b, d.text, reqs
	}
	d.addOwn(s.limits)
	d.addOwn(s.writeBacks)
	left := g.fillEntry(&d, reqs, decidable)
	if len(b.requests)+len(b.served) == 0 && b.cut == nil {
		b = nil // There were only aborted transactions.
	}
	return b, d.text, left
}

// preface is the beginning of an entry: the state on which it will run, and operations that the
// group itself puts in front of clients' commands.
type preface struct {
	head       fsm.Header
	serving    bool     // see proposal.serving
	clock      []fsm.Op // advances the clock by which clients' leases expire (lease_clock.go)
	databases  []fsm.Op // database settings that replicas need
	limits     []fsm.Op // evictions, and restrictions for the commands
	estimates  int      // how many of the limits concern only commands that allocate much
	alone      bool     // nothing may follow the limits
	writeBacks []fsm.Op // drops the cross-shard results that other shards have received
}

// preface makes the primary's decisions for an entry of reqs from the shard's current state. exact
// means that no other entry can change that state before this one. Only then can keys be chosen for
// eviction. It is false for an entry that may overlap with others in flight (independent.go).
func (g *Group) preface(reqs []*request, exact bool) (s preface) {
	now, level := g.now(), g.opt.Level()
	g.mu.RLock()
	now = max(now, g.machine.Now())
	s.head = fsm.Header{Rules: level, Time: now, Seed: seedFor(reqs), Origin: g.origin, Seq: g.seq, Applied: g.machine.Index(), Chain: g.machine.Chain()}
	if s.serving = true; level.Has(rules.Tickets) {
		serving := g.Serving()
		s.head.Term = g.termFor(reqs, serving)
		s.serving = s.head.Term == serving
	}
	if level.Has(rules.CountedMemory) {
		s.head.CaptureRoom = g.captureRoom(reqs)
	}
	g.breakExpired(reqs, now)
	if exact {
		s.limits, s.alone = g.Eviction.makeRoom(reqs, now)
	} else {
		g.Eviction.rounds = 0
	}
	// If this node lets scripts call commands that are flagged noscript, all replicas must too.
	s.limits = append(s.limits, g.machine.Scripting.Let()...)
	// The following limits enforce the memory limit of the process, not maxmemory
	// (memory_share.go). If memory is low, commands that Redis flags as denyoom are refused. If it
	// is nearly gone, so are others that may allocate, such as EXPIRE.
	if low, inReserve := g.followerMemory.shortage(copies * requestBytes(reqs)); low {
		if s.limits = append(s.limits, fsm.DenyMemory()); inReserve {
			s.limits = append(s.limits, fsm.Known([]fsm.Op{fsm.DenyGrowth()}, level)...)
		}
	} else if room := g.growthLimit(reqs); mayOutgrow(reqs, room) {
		s.limits = slices.Insert(s.limits, 0, g.machine.LimitGrowth(room)) // A later maxmemory limit overrides it.
	}
	// Replicas must refuse the same writes, so they check them against logged numbers instead of
	// their own free memory. The ceiling limits values that grow in large steps, such as Bloom
	// filters. The allowance limits writes that may allocate far more than their arguments, such as
	// scripts.
	general := len(s.limits)
	if slices.ContainsFunc(reqs, func(q *request) bool { return q.unit.Reserves() }) {
		s.limits = append(s.limits, fsm.Known(g.machine.Ceiling(reservableMemory()), level)...)
	}
	if g.needsAllowance(reqs) {
		s.limits = append(s.limits, fsm.Known([]fsm.Op{fsm.Allowance(g.allowance(reqs))}, level)...)
	}
	s.estimates = len(s.limits) - general
	s.writeBacks = g.Participant.completedWriteBacks(g.machine)
	s.databases = fsm.Known(g.machine.Databases.Say(), level)
	// Every replica must run scripts with the primary's settings and time.
	if slices.ContainsFunc(reqs, func(q *request) bool { return q.unit.RunsScript() || q.unit.RecordsScript() }) {
		s.limits = slices.Concat(s.limits, g.machine.Scripting.Renamed(), g.machine.Scripting.Budget(fault.ScriptBudget(headroom.ScriptBudget())), g.machine.Scripting.AnyKey(),
			[]fsm.Op{fsm.ScriptTime(microsWithin(now))})
		s.limits = fsm.Known(s.limits, level)
	}
	leases := g.leaseClock.view(g.machine)
	g.mu.RUnlock()
	s.clock = fsm.Known(g.leaseClock.read(leases, reqs), level)
	if refusal := g.WriteRefusal(); refusal != fsm.NoRefusal && refusal != fsm.Follows {
		s.limits = append(s.limits, refusal.Step())
	}
	s.head.Expire = g.expiresWith(reqs)
	return s
}

// expiresWith returns how many expired keys an entry of these requests deletes at most. Each expiry
// time that clients have added raises the limit by two, so that expiry cannot fall behind.
func (g *Group) expiresWith(reqs []*request) int {
	keys := 2 * int(g.expiry.added.Swap(0))
	// An empty batch exists to expire keys; see expire.go and commitFirst.
	background := slices.ContainsFunc(reqs, func(q *request) bool { return len(q.unit.Ops) == 0 })
	if background {
		keys += g.expiry.step.get()
	}
	switch {
	case g.paused():
	case background && len(reqs) == 1:
		return keys
	case g.expiry.on.Load():
		return knob.ExpirePerEntry.Of(expirePerEntry + keys)
	}
	return 0
}

// fillEntry adds requests to an entry until it is closed, and returns the rest. Only the first
// decidable requests may have watched keys. Watches are not replicated, so the primary decides here
// whether each EXEC runs, on the state before the entry. That decision holds only if nothing
// earlier in the entry, such as a waiter's command, can change a watched key.
func (g *Group) fillEntry(d *draft, reqs []*request, decidable int) (left []*request) {
	for i, q := range reqs {
		if d.closed || !g.Blocked.prepare(d, reqs[i:]) {
			return reqs[i:]
		}
		if w, _ := q.unit.Watched(); q.isWatched() {
			if i >= decidable || len(d.served) > 0 {
				return reqs[i:]
			}
			// The change that broke the watch is committed, so only a cross-shard abort is logged.
			if w.Dirty() && q.unit.Borrowed() == nil && abort(q) {
				continue
			}
		}
		if !g.addRequest(d, q) {
			return reqs[i+1:]
		}
	}
	return nil
}

// addRequest adds a request and the waiters that it serves to an entry. It returns false if the
// entry ends before the request's last operation.
//
// The batch is split after each operation that may unblock a waiter, and the commands of the
// waiters that it serves go between the parts. If the primary cannot tell which those are, the
// entry ends there, and the next one continues the batch at request.from.
func (g *Group) addRequest(d *draft, q *request) (whole bool) {
	for from, more := q.from, true; more; {
		u := q.unit
		n, served := g.Blocked.cut(d.proposal, u, from)
		more = n < len(u.Ops)
		if from > 0 || more {
			if u = u.Section(from, n); !more {
				q.rest = u
			}
		}
		d.served = append(d.served, served...)
		d.addOrdered(u, q.unit)
		d.guard.note(q, u)
		for _, u := range served {
			d.add(u)
		}
		if more && d.closed {
			d.cut, d.upTo, d.cutPart = q, n, u
			return false
		}
		from = n
	}
	// The commit of an atomic restore (Switches) replaces all data, and must end its entry.
	d.requests, d.closed = append(d.requests, q), d.closed || q.unit.Switches()
	return true
}
