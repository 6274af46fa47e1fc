package store

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/scratch"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// batch is the entry in flight.
type batch struct {
	requests []*request
	units    []*fsm.Unit
	head     []byte // the entry's first line, which no other entry has
	applied  bool

	served  []*fsm.Unit         // of waiters, among units
	waits   map[string]struct{} // keys for which somebody may wait after the entry
	closed  bool                // nothing may follow in the entry
	now     int64               // its time
	short   bool                // of memory: writes may be refused
	cut     *request            // the last, if only its first steps are in the entry
	upTo    int                 // so many of them
	cutPart *fsm.Unit           // the last of these steps

	// For those that wait for others' disks: see stuck.go.
	began  time.Time
	bytes  int
	behind []*request // which are to be in the next entries
	left   bool       // its clients were answered; guarded by Group.mu while the entry is in flight
}

// isEntry reports whether data is the batch's entry: the first line names the
// process and its count.
func (b *batch) isEntry(data []byte) bool {
	return len(data) >= len(b.head) && string(data[:len(b.head)]) == string(b.head)
}

// expirePerEntry is how many expired keys an entry deletes at the most: enough
// to keep up, few enough not to be noticed.
const expirePerEntry, expirePerTick = 20, 2000

// seedFor returns what the random numbers of an entry begin with.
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
	*batch
	text    []byte
	db      int    // that its last command has selected
	applied uint64 // index of the state that it will run on
	holds   bool   // it says what belongs to a hold
	ordered bool   // it may skip the rest of a unit: see fsm.Order
}

func (d *draft) add(u *fsm.Unit) {
	if u.Held != 0 && d.holds {
		d.text = fsm.AppendHeld(d.text, u.Held)
	}
	d.text, d.db = fsm.AppendUnit(d.text, u, d.db, d.now, d.applied)
	d.units = append(d.units, u)
}

// addOrdered adds u, which holds steps of the client's unit whole, so that those behind a script are
// skipped if the script must run again.
func (d *draft) addOrdered(u, whole *fsm.Unit) {
	if !d.ordered || whole.Order == fsm.Unordered || len(whole.Ops) == 1 || !u.RunsScript() {
		d.add(u)
		return
	}
	d.addOwn([]fsm.Op{fsm.Ordered(whole.Order)})
	d.add(u)
	d.addOwn([]fsm.Op{fsm.Ordered(fsm.Unordered)})
}

// addOwn adds steps that the group itself puts into the entry, if there are any.
func (d *draft) addOwn(steps []fsm.Op) {
	if len(steps) > 0 {
		d.add(ownUnit(steps))
	}
}

// buildEntry makes an entry of what has come for waiters and of the requests, all of
// them unless a step may bring something for a waiter or one holds a
// transaction with watched keys: that one begins an entry of its own, since its
// decision holds for the state as it is now. Keys that must be evicted first may
// need an entry of their own, too. It returns what is left.
func (g *Group) buildEntry(dst []byte, reqs []*request) (*batch, []byte, []*request) {
	g.seq++
	b := &batch{}
	s := g.preface(reqs)
	b.now, b.short = s.head.Time, len(s.limits) > 0
	g.Blocked.claim(b, b.now)
	if len(reqs) == 0 && len(b.served) == 0 {
		return nil, dst, nil
	}
	if dst == nil {
		dst = scratch.Bytes(128 + int(requestBytes(reqs)))
	}
	d := draft{batch: b, text: fsm.AppendHeader(dst, s.head), applied: s.head.Applied, holds: s.head.Rules.Has(rules.NamesHolds),
		ordered: s.head.Rules.Has(rules.OrderedUnits)}
	b.head = append([]byte(nil), d.text...)
	d.addOwn(s.databases)
	for _, u := range b.served {
		d.add(u)
	}
	if s.alone {
		d.add(ownUnit(s.limits))
		return b, d.text, reqs
	}
	d.addOwn(s.limits)
	d.addOwn(s.paid)
	left, any := g.fillEntry(&d, reqs)
	if !any {
		b = nil
	}
	return b, d.text, left
}

// preface is the beginning of an entry: the state on which it will run, and steps that the group itself puts in front of clients' commands.
type preface struct {
	head      fsm.Header
	databases []fsm.Op // what replicas have to know of these
	limits    []fsm.Op // evictions, and what the commands may not do
	alone     bool     // nothing may follow the limits
	paid      []fsm.Op // see Participant.payments
}

// preface looks at the state as it is now, which no other entry changes before this one.
func (g *Group) preface(reqs []*request) (s preface) {
	now, level := g.now(), g.opt.Level()
	g.mu.RLock()
	now = max(now, g.machine.Now())
	s.head = fsm.Header{Rules: level, Time: now, Seed: seedFor(reqs), Origin: g.origin, Seq: g.seq, Applied: g.machine.Index(), Chain: g.machine.Chain()}
	if len(reqs) > 0 && reqs[0].from == 0 {
		if w, ok := reqs[0].unit.Watched(); ok && !g.machine.Waiting.WatchHolds(w, now) {
			w.Break()
		}
	}
	s.limits, s.alone = g.Eviction.makeRoom(reqs, now)
	s.limits = append(s.limits, g.machine.Scripting.Let()...)
	if headroom.Low(copies * requestBytes(reqs)) {
		s.limits = append(s.limits, fsm.DenyMemory())
	}
	s.paid = g.Participant.payments(g.machine)
	s.databases = fsm.Known(g.machine.Databases.Say(), level)
	if slices.ContainsFunc(reqs, func(q *request) bool { return q.unit.RunsScript() }) {
		s.limits = slices.Concat(s.limits, g.machine.Scripting.Renamed(), g.machine.Scripting.Budget(scriptMemory()), g.machine.Scripting.AnyKey(),
			[]fsm.Op{fsm.ScriptTime(microsWithin(now))})
		s.limits = fsm.Known(s.limits, level)
	}
	g.mu.RUnlock()
	if refusal := g.WriteRefusal(); refusal != fsm.NoRefusal && refusal != fsm.Follows {
		s.limits = append(s.limits, refusal.Step())
	}
	s.head.Expire = g.expiresWith(reqs)
	return s
}

// expiresWith returns how many expired keys an entry of these requests deletes at the most.
func (g *Group) expiresWith(reqs []*request) int {
	switch {
	case g.paused():
	case len(reqs) == 1 && len(reqs[0].unit.Ops) == 0:
		return expirePerTick // what the entry is for: see expire.go and commitFirst
	case g.expiry.on.Load():
		return expirePerEntry
	}
	return 0
}

// fillEntry puts requests into an entry until it is closed, and returns the others. False: there is nothing to propose, as the first one has its
// answer already.
func (g *Group) fillEntry(d *draft, reqs []*request) (left []*request, any bool) {
	for i, q := range reqs {
		if d.closed {
			return reqs[i:], true
		}
		if w, ok := q.unit.Watched(); ok && q.from == 0 {
			if (i > 0 || len(d.served) > 0) && !planted.On(planted.WatchBehindWrites) {
				return reqs[i:], true
			}
			if w.Dirty() && q.unit.Borrowed() == nil { // there the log has to know
				// Decided without the log: what was watched has changed, and that
				// change is committed.
				return abort(q, reqs[1:]), false
			}
		}
		if !g.addRequest(d, q) {
			return reqs[i+1:], true
		}
	}
	return nil, true
}

// addRequest puts a request into an entry, with the waiters that it serves. False: the entry ends behind one of its first steps.
func (g *Group) addRequest(d *draft, q *request) (whole bool) {
	for from, more := q.from, true; more; {
		u := q.unit
		n, served := g.Blocked.cut(d.batch, u, from)
		more = n < len(u.Ops)
		if from > 0 || more {
			u = &fsm.Unit{Ops: u.Ops[from:n], Reply: u.Reply, Client: u.Client, Flushed: u.Flushed, Held: u.Held}
			if !more {
				u.Waiter, q.rest = q.unit.Waiter, u
			}
		}
		d.served = append(d.served, served...)
		d.addOrdered(u, q.unit)
		for _, u := range served {
			d.add(u)
		}
		if more && d.closed {
			d.cut, d.upTo, d.cutPart = q, n, u
			return false
		}
		from = n
	}
	d.requests = append(d.requests, q)
	return true
}

// abort answers a transaction whose watch is broken. The rest of its unit, which
// may still write, is queued again with the answer in the transaction's place:
// the unit keeps its number of steps.
func abort(q *request, rest []*request) []*request {
	w := &resp.Writer{Proto: q.unit.Reply.Proto}
	w.NullArray()
	if len(q.unit.Ops) == 1 {
		q.unit.Reply.Raw(w.Buf)
		q.done <- nil
		return rest
	}
	q.unit.Ops[0] = fsm.Op{Raw: w.Buf, Slot: -1}
	return append([]*request{q}, rest...)
}
