package fsm

import (
	"bytes"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file answers the queries of replication between regions. They ask for deltas ("pieces"),
// each of which is one log entry's change to one slot, for version vectors, which tell which writes
// a slot contains, and for full copies of slots. A view is a hash of the region membership. A shard
// returns no replication data to a query that names another view than its own.
//
// In an active-active database (Merges), several regions write. Each does so under an incarnation
// (Life), which it replaces when it has lost writes.
//
// A query is a read command whose key only selects a slot. Any node therefore routes it to the
// right shard like a client's read, and it sees all acknowledged writes.

var askCommand = &Command{Read: onRead(answerRegion), Forwardable: true, Level: rules.Regions,
	Spec: command.Spec{Name: "#ASK", Arity: 3, Flags: command.ReadOnly, Keys: command.FirstArg(command.KeyRO)}}

// answerBytes is the size above which nothing more is added to an answer.
const answerBytes = 2 << 20

// Ask returns the operation that sends an encoded pieces.Question to the shard of a slot. The reply
// is a string for pieces.ParseAnswer.
func Ask(slot uint16, question []byte) Op { return AskOfKey(0, metadataKey(nil, slot, ""), question) }

// AskOfKey is like Ask for the slot of a key. Like any read, it waits for a lock on the key.
func AskOfKey(db int, key, question []byte) Op {
	return Op{Cmd: askCommand, Args: [][]byte{[]byte("#ask"), key, question}, DB: db, Slot: -1, NoTouch: true}
}

// AwaitsPieces returns the query of a batch that long-polls for deltas, or nil.
func AwaitsPieces(u *Unit) *pieces.Question {
	if !AsksRegion(u) {
		return nil
	}
	if q, err := pieces.ParseQuestion(u.Ops[0].Args[2]); err == nil && q.Wait {
		return q
	}
	return nil
}

// AsksRegion reports whether a batch is such a query. Its answer covers only log entries that have
// been applied completely, because an entry's deltas are created at its end.
func AsksRegion(u *Unit) bool { return len(u.Ops) == 1 && u.Ops[0].Cmd == askCommand }

// AsksMembership reports whether a batch reads only the region membership or the shard's totals.
// Unlike other reads, these are answered while the shard loads a restore. The totals already count
// the restore as a write, and the other regions need them to see that they lack it.
func AsksMembership(u *Unit) bool {
	return len(u.Ops) == 1 && u.Ops[0].Cmd == ReadRoster().Cmd || AsksRegion(u) && bytes.HasPrefix(u.Ops[0].Args[2], []byte{byte(pieces.Totals)})
}

// AsksLeader reports whether a batch is a query that only the shard's primary can answer.
func AsksLeader(u *Unit) bool {
	if !AsksRegion(u) || len(u.Ops[0].Args[2]) == 0 {
		return false
	}
	kind := pieces.Kind(u.Ops[0].Args[2][0])
	return kind == pieces.Progressed || kind == pieces.Held
}

// HasNews reports whether a long poll should end, because there are new deltas, or the region
// membership or the shard's slots no longer match the query.
func (r Region) HasNews(q *pieces.Question) bool {
	served, _ := r.Serves()
	return !r.State().Has() || r.State().View != q.View || r.m.region.recent.Newer(q.After) || q.Slots.And(&served) != q.Slots
}

// Serves returns the shard's slots, and a fingerprint that changes with them.
func (r Region) Serves() (slots pieces.Slots, since uint64) {
	if r.m.owned == nil {
		return pieces.AllSlots(), 0
	}
	since = r.m.epoch
	for _, word := range r.m.owned {
		since = (since ^ word) * 0x9e3779b97f4a7c15
		since ^= since >> 29
	}
	return pieces.Slots(*r.m.owned), since
}

// Functions returns a digest of the function libraries that does not depend on their order.
func (r Region) Functions() (digest uint64) {
	for _, lib := range r.m.libraries.list {
		digest += xxhash.Sum64String(lib.Code)
	}
	return digest
}

// Complete records that the shard has all writes that other regions had acknowledged by the time at
// (Unix ms). It does nothing if at is 0, or since no longer matches Serves. The latest call wins,
// because the highest time may come from a wrong clock. The read lock suffices.
//
// The region reports the earliest such time of its shards, to tell operators how old its data may
// be, and thus which writes it would lose if it took over.
func (r Region) Complete(at int64, since uint64) {
	if _, now := r.Serves(); at > 0 && since == now {
		r.m.region.complete.Store(at)
	}
}

// DoubtComplete clears the time of Complete if it is after latest. Such a time came from a clock
// that was ahead. It can be recognized only as long as it lies in the future, and gained could lower
// it to one that looks plausible but is still too late. The read lock suffices.
func (r Region) DoubtComplete(latest int64) {
	if at := r.m.region.complete.Load(); at > latest {
		r.m.region.complete.CompareAndSwap(at, 0)
	}
}

// gained limits the time of Complete to that of the shard from which slots have just migrated.
// first means that this shard had no slots before.
func (r Region) gained(first bool) {
	part := &r.m.region
	if first {
		part.complete.Store(part.incomingComplete)
	}
	part.complete.Store(min(part.complete.Load(), part.incomingComplete))
}

// Progressed records how far the shard has replicated the other regions. The record is valid while
// the view and the shard's slots stay the same. The read lock suffices.
func (r Region) Progressed(view, since uint64, all []pieces.Progress) {
	r.m.region.progress.Store(&pieces.Answer{View: view, Since: since, Progress: all})
}

// Holds publishes the primary's reorder buffer, which has the deltas that it has fetched from other
// regions but cannot apply yet. The other shards of this region query it, to find out whether all
// parts of a transaction have arrived (regions/release.go). held has the deltas (Pieces), the number
// of completed fetches from each source (Rounds), and the View and Since (see Serves) for which
// these are valid. The read lock suffices.
func (r Region) Holds(held *pieces.Answer) { r.m.region.held.Store(held) }

// held answers with the buffered deltas that have not been applied yet. Count is the number of
// those that belong to a transaction.
//
// In this query, q.After is not a log index, but the lowest slot of the asking shard, or 0. Of the
// shards with such deltas, the one with the lowest slot assembles the transactions. A shard with a
// lower slot than the asker therefore returns only the count, which tells the asker to stand back.
func (r Region) held(a *pieces.Answer, q *pieces.Question) {
	held := r.m.region.held.Load()
	if held == nil || held.View != a.View || held.Since != a.Since {
		return
	}
	a.Rounds = held.Rounds
	first, _ := a.Serves.First()
	vectors := map[uint16]stamp.Vector{}
	for _, p := range held.Pieces {
		v, known := vectors[p.Slot]
		if !known {
			v = r.Vector(nil, p.Slot)
			vectors[p.Slot], a.Copies = v, append(a.Copies, pieces.Copy{Slot: p.Slot, Vector: v})
		}
		if v.Has(p.Stamp) {
			continue
		}
		if a.Pieces = append(a.Pieces, p); len(p.Bonds) > 0 {
			a.Count++
		}
	}
	if uint64(first) < q.After {
		a.Pieces, a.Copies = nil, nil
	}
}

// answerRegion implements #ask key question.
func answerRegion(c *frame) {
	q, err := pieces.ParseQuestion(c.Args[2])
	if err != nil {
		c.Error("ERR " + err.Error())
		return
	}
	c.Bulk(Region{c.m}.answer(q).Append(nil))
}

func (r Region) answer(q *pieces.Question) *pieces.Answer {
	m := r.m
	a := &pieces.Answer{Libraries: r.Functions(), Index: m.index, Loan: m.KeyLoans.Oldest(), Last: m.region.recent.Last()}
	a.Serves, a.Since = r.Serves()
	for db := range m.ks.Databases() {
		a.Keys += uint64(m.ks.DB(db).Len())
	}
	if !r.State().Has() {
		return a
	}
	if a.View = r.State().View; q.View != 0 && q.View != a.View {
		return a
	}
	slots := q.Slots.And(&a.Serves)
	switch q.Kind {
	case pieces.Totals:
		r.totals(a)
	case pieces.Progressed:
		if p := m.region.progress.Load(); p != nil && p.View == a.View && p.Since == a.Since {
			a.Progress = p.Progress
		}
	case pieces.Held:
		r.held(a, q)
	case pieces.Conflicts:
		r.conflicts(a, &slots)
	case pieces.Vectors:
		for slot := range slots.All() {
			a.Copies = append(a.Copies, pieces.Copy{Slot: slot, Vector: r.Vector(nil, slot)})
		}
	case pieces.Compare:
		r.compare(a, q)
	case pieces.Pieces:
		m.region.recent.After(a, q.After, m.index, &slots, knob.RegionAnswer.Of(answerBytes))
		if !q.BundlesFlushes {
			unbindFlushes(a.Pieces)
		}
	case pieces.Whole:
		r.copySlots(a, q)
	case pieces.Libraries:
		a.Codes = m.libraries.codes()
	}
	return a
}

// totals sums the version vectors of the shard's slots. The result is cached until the next entry.
func (r Region) totals(a *pieces.Answer) {
	known := r.m.region.totals.Load()
	if known == nil || known.Index != r.m.index {
		known = &pieces.Answer{Index: r.m.index}
		var room [4]stamp.Seen
		for slot := range a.Serves.All() {
			v := r.Vector(room[:0], slot)
			if known.Writes = known.Writes.Plus(v); len(v) == 0 {
				known.Missing++
			}
		}
		r.m.region.totals.Store(known)
	}
	a.Writes, a.Missing, a.Complete = known.Writes, known.Missing, r.m.region.complete.Load()
}

// compare answers with the slots that recent deltas cannot bring up to date in the asking region,
// and the log index from which to fetch deltas for the others.
func (r Region) compare(a *pieces.Answer, q *pieces.Question) {
	behind, i := map[uint16]stamp.Stamp{}, 0
	var room [4]stamp.Seen
	newest := stamp.Vector.Newest
	if s := r.State(); s.Merges() { // The shard keeps only the deltas that this region wrote.
		newest = func(v stamp.Vector) stamp.Stamp { return v.Of(s.Life).Stamp }
	}
	for slot := range q.Slots.All() {
		if a.Serves.Has(slot) && newest(r.Vector(room[:0], slot)) != q.Newest[i] {
			behind[slot] = q.Newest[i]
		}
		i++
	}
	a.Index = r.m.region.recent.Follow(behind, r.m.index)
	for slot := range q.Slots.All() {
		if reached, is := behind[slot]; is {
			if v := r.Vector(nil, slot); newest(v) != reached {
				a.Copies = append(a.Copies, pieces.Copy{Slot: slot, Vector: v})
			}
		}
	}
}

// copySlots answers with full copies of slots. It blocks the shard's writes, which is noticeable
// only for a slot of many megabytes.
func (r Region) copySlots(a *pieces.Answer, q *pieces.Question) {
	bytes, has := 0, q.Has
	for slot := range q.Slots.All() {
		var theirs stamp.Vector
		if len(has) > 0 {
			theirs, has = has[0], has[1:]
		}
		if bytes >= knob.RegionAnswer.Of(answerBytes)/2 || !a.Serves.Has(slot) {
			continue
		}
		c := pieces.Copy{Slot: slot}
		switch c.Vector, c.Origin = r.vectorAndOrigin(nil, slot); {
		case !r.State().Merges():
			r.eachKey(slot, func(db int, key []byte) {
				h := r.m.dumpKey(db, key)
				if k := r.m.KeyLoans.locked[watchedKey{db, string(key)}]; k != nil {
					// While a key is locked, its expiry time is stored in the lock.
					h.ExpireAt = k.expireAt
				}
				c.Body = pieces.AppendCommand(c.Body, db, h.op().Args...)
			})
		case !theirs.Covers(c.Vector):
			c.Body = r.slot(slot, nil).Copy(theirs)
		}
		a.Copies, bytes = append(a.Copies, c), bytes+len(c.Body)+hashslot.Count/64
	}
}

// maxConflicts limits the conflicts in an answer, and conflictBytes the length of each value.
const maxConflicts, conflictBytes = 1000, 1024

func (r Region) conflicts(a *pieces.Answer, slots *pieces.Slots) {
	for slot := range slots.All() {
		if !r.State().Merges() {
			return
		}
		r.slot(slot, nil).Conflicts(func(c pieces.Conflict) {
			if a.Count++; len(a.Conflicts) < maxConflicts {
				c.Value = c.Value[:min(len(c.Value), conflictBytes)]
				a.Conflicts = append(a.Conflicts, c)
			}
		})
	}
}

// eachKey calls visit for a slot's keys in all databases. That includes hidden keys, except for
// replication metadata.
func (r Region) eachKey(slot uint16, visit func(db int, key []byte)) {
	for i := range r.m.ks.Databases() + 1 {
		db := i
		if i == r.m.ks.Databases() {
			db = keyspace.Aside
		}
		if r.m.ks.DB(db).Len() == 0 {
			continue
		}
		for d, at := r.m.ks.DB(db).Slot(slot), 0; at < d.Len(); at++ {
			key := []byte(d.At(at).Key())
			if db == keyspace.Aside {
				if _, own := parseMetadataKey(slot, key); own {
					continue
				}
			}
			visit(db, key)
		}
	}
}

func hexWord(n uint64) string { return strconv.FormatUint(n, 16) }
