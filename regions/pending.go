package regions

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/slots/hashslot"
)

// Clients must be able to read their own writes. A write that another region has executed for them
// is therefore normally acknowledged after it has been replicated here. If that takes too long, the
// write is acknowledged anyway and becomes pending: all nodes of this region remember the version
// vector of its slot (its mark), and reads of that slot take the slow path in own_writes.go until
// the slot has caught up.
//
// A change to the function libraries (FUNCTION LOAD, for example) belongs to no slot. Its mark is
// the digest of the libraries (marks.functions) and the sum of all slots' vectors (marks.writes).
// Only one such mark is kept: the one whose sum counts the most writes.
//
// Failing such a write would need no state. But the write has happened, so its reply (a popped
// element, for example) would be lost, and a lagging region could not write at all. Storing the
// vectors in the region membership was also rejected: each change of it restarts replication.

// maxWriters limits the number of remembered connections. Beyond it, all count as writers.
const maxWriters = 1 << 16

// pendingWrites are acknowledged writes that this region may still lack. There is at most one
// vector for each slot. The zero value is empty. Safe for concurrent use.
type pendingWrites struct {
	some atomic.Bool // false: nothing is pending, and reads need not take mu

	mu      sync.Mutex
	marks   marks              // the vectors are never changed in place
	writers map[int64]struct{} // IDs of this node's connections that made such writes
	newest  time.Time          // when a write last became pending
}

// add makes the writes that m covers pending.
func (p *pendingWrites) add(m marks) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.marks.slots == nil {
		p.marks.slots = map[uint16]stamp.Vector{}
	}
	for slot, v := range m.slots {
		if old := p.marks.slots[slot]; !old.Covers(v) {
			p.marks.slots[slot], p.newest = slices.Clone(old).Join(v), time.Now()
		}
	}
	if m.hasFunctions() && (!p.marks.hasFunctions() || m.writes.Writes() >= p.marks.writes.Writes()) {
		p.marks.writes, p.marks.functions = m.writes, m.functions
	}
	p.some.Store(!p.marks.empty())
}

// addWriter records that a connection of this node has a pending write.
func (p *pendingWrites) addWriter(client int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.writers == nil {
		p.writers = map[int64]struct{}{}
	}
	if len(p.writers) < knob.RegionWriters.Of(maxWriters) {
		p.writers[client] = struct{}{}
	}
}

// all returns a copy of the marks.
func (p *pendingWrites) all() marks {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.marks.clone()
}

// replace changes the marks that are still as in before to those in after, or deletes them if after
// lacks them. Marks that have been added in the meantime stay.
func (p *pendingWrites) replace(before, after marks) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for slot, v := range before.slots {
		switch next, stays := after.slots[slot]; {
		case !slices.Equal(p.marks.slots[slot], v):
		case stays:
			p.marks.slots[slot] = next
		default:
			delete(p.marks.slots, slot)
		}
	}
	if p.marks.functions == before.functions && slices.Equal(p.marks.writes, before.writes) {
		p.marks.writes, p.marks.functions = after.writes, after.functions
	}
	if p.marks.empty() {
		p.marks, p.writers = marks{}, nil
		p.some.Store(false)
	}
}

// neededBy returns the marks that this region must have reached before it answers a read, and the
// time until which the read may wait for them. upToDate exempts a key that the read names.
//
// Applications write on one connection and read on another, so a pending write protects the reads
// of all connections. Connections that tolerate stale data are protected only if they made a
// pending write themselves. The same applies to the keys that a script does not declare.
func (p *pendingWrites) neededBy(op *fsm.Op, client int64, toleratesStale bool, upToDate func(key []byte) bool) (need marks, until time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, wrote := p.writers[client]
	if wrote = wrote || len(p.writers) >= knob.RegionWriters.Of(maxWriters); toleratesStale && !wrote {
		return need, until
	}
	need.slots = map[uint16]stamp.Vector{}
	reach := op.Uses(func(_ int, key []byte, _ fsm.Use) {
		slot := hashslot.Of(key)
		if v, pending := p.marks.slots[slot]; pending && !upToDate(key) {
			need.slots[slot] = v
		}
	})
	if reach != fsm.NamedKeys || wrote && anyCommand(op, runsScript) {
		maps.Copy(need.slots, p.marks.slots)
	}
	if anyCommand(op, usesFunctions) {
		need.writes, need.functions = p.marks.writes, p.marks.functions
	}
	return need, p.newest.Add(arrivalTimeout)
}

// anyCommand reports whether an operation or its transaction has a command that matches.
func anyCommand(op *fsm.Op, matches func(*fsm.Command) bool) bool {
	return op.Cmd != nil && matches(op.Cmd) ||
		slices.ContainsFunc(op.Tx, func(one fsm.Op) bool { return anyCommand(&one, matches) })
}

func runsScript(c *fsm.Command) bool { return c.Group == "scripting" && len(c.Keys) > 0 }

func usesFunctions(c *fsm.Command) bool {
	return c.Group == "scripting" && c.Name != "EVAL_RO" && c.Name != "EVALSHA_RO"
}

// sharePending sends marks to the other nodes of this region, and adds the marks in their answers.
// The request is a byte that is 1 if it asks for their marks, followed by the encoded marks. A node
// asks for them when it starts, because marks are kept only in memory.
func (t *forwarder) sharePending(m marks, wantsTheirs bool) {
	request := []byte{0}
	if wantsTheirs {
		request[0] = 1
	}
	for _, answer := range t.clients.AskNodes(m.append(request)) {
		in := wire.Reader{Rest: answer}
		if theirs := readMarks(&in); !in.Bad {
			t.pending.add(theirs)
		}
	}
	t.membership.nudge()
}

// AnswerNode handles a request that another node of this region has sent with Clients.AskNodes.
func (r *Regions) AnswerNode(request []byte) (answer []byte) {
	in, pending := wire.Reader{Rest: request}, &r.sessions.forwarder.pending
	wantsOurs, theirs := in.Byte() == 1, readMarks(&in)
	if !in.Bad {
		pending.add(theirs)
		r.membership.nudge()
	}
	var ours marks
	if wantsOurs {
		ours = pending.all()
	}
	return ours.append(nil)
}

// pendingTask adds the task that forgets pending writes when they have arrived or are lost.
func (r *Regions) pendingTask(s *state, wanted map[any]func(context.Context)) {
	pending := &r.sessions.forwarder.pending
	if !pending.some.Load() {
		return
	}
	if s != nil && !s.hasRegions() { // the region has left
		pending.replace(pending.all(), marks{})
		return
	}
	wanted[pending] = func(ctx context.Context) {
		for b, checked := backoff(time.Millisecond, pollNormal), time.Now(); b.Sleep(ctx); {
			before := pending.all()
			left := before.clone()
			if !left.reached(ctx, r.opt.Server) && time.Since(checked) > heartbeatInterval {
				r.sessions.forwarder.sharePending(left, false) // for nodes that were unreachable
				r.dropLost(ctx, &left)
				checked = time.Now()
			}
			pending.replace(before, left)
		}
	}
}

// dropLost lowers marks to what the writing regions still have. After a promotion or a restore, an
// acknowledged write may exist nowhere, and reads must not wait for it forever. The marks stay as
// they are if one of these regions does not answer.
func (r *Regions) dropLost(ctx context.Context, m *marks) {
	s := r.membership.now()
	if !s.hasRegions() || s.Out || !s.Ready {
		return
	}
	writers := []roster.Member{*s.Member(s.Home)}
	if s.Merges {
		writers = s.Members
	}
	exists, primary := map[uint16]stamp.Vector{}, regionTotals{}
	for _, w := range writers {
		ask := askLocal(r.opt.Server)
		if a := r.heartbeats.of(w.ID); w.ID != s.ID && a.unreachable() {
			return
		} else if w.ID != s.ID {
			ask = r.links.at(&w, s.Seeds)
		}
		err := ask.afterWriteBacks().all(ctx, m.slotSet(), asking(pieces.Vectors, s.standing.View), func(a *pieces.Answer, _ pieces.Slots) error {
			for _, c := range a.Copies {
				exists[c.Slot] = exists[c.Slot].Join(c.Vector)
			}
			return nil
		})
		if err == nil && w.ID == s.Home && m.hasFunctions() { // they may have been replaced again
			primary, err = ask.totals(ctx, s.standing.View)
		}
		if err != nil {
			return
		}
	}
	for slot, v := range m.slots {
		if !exists[slot].Covers(v) {
			m.slots[slot] = exists[slot]
		}
	}
	if m.functions != primary.Libraries || m.writes.Beyond(primary.Writes) > 0 {
		m.writes, m.functions = primary.Writes, primary.Libraries
	}
}
