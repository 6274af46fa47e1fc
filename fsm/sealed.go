package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// Transfer is what the state machine knows of slots that leave this group or come to it.
type Transfer struct {
	m         *Machine
	outgoing  *Outgoing   // nil: no keys are copied for another group
	bringing  bool        // the running transaction has keys that another group has copied
	part      *valuePart  // of the next value there is only a part; nil: it is whole
	sealed    *SlotSet    // slots that the group has given up, and nobody may have yet: see sealed.go
	sealedAt  uint64      // index of the last entry that has sealed some, 0 when none are
	strangers atomic.Bool // there may be keys in slots that the group doesn't serve
	taking    []*taking   // slots of which keys come
	decoder   rdb.Decoder // Used during RESTORE, to save an allocation for each key.
}

// Slots that change their group (slots/shift.go says how, node/internal/migration/step.go does it). In the log of the group that gives them up:
//
//	#seal <first>-<last> ...              it serves these no more, until #own lifts this very seal
//	#purge <keys> <first>-<last> ...      deletes so many keys of slots that it has nothing to do with any more
//
// and in that of the group that gets them:
//
//	#take <ticket> <first>-<last> ...     keys of these slots will come
//	#clear <ticket> <keys>                deletes so many that are there already, before the first come
//	#into <ticket> <piece>                first in a transaction, whose commands put keys there
//	#some <room>                          of the value in the RESTORE behind it this is a part: see moved_parts.go
//	#rest <room>                          and this the last one
//	#drop <ticket>                        none will come any more; those that have are purged
//
// A ticket names one attempt. A later attempt for the same slots takes the place of an earlier one, whose pieces are refused from
// then on, and never the other way round: so neither a leader who was replaced, and doesn't know, nor a message that was late can
// bring back what has changed since. Pieces are counted, so that one that comes twice counts once. Keys of
// slots that a group doesn't serve are in its state and its snapshots; no client sees them, and no file for others has them.

// taking is slots of which keys come.
type taking struct {
	ticket string
	pieces uint64 // that have come
	slots  SlotSet
}

// Ticket names an attempt to move slots. Among those for one slot the later one has the higher order: epoch is that of the giving
// group's slots, which rises each time that a slot changes its group, term that of its leader, and try counts this leader's.
func Ticket(move string, from uint32, epoch, term uint64, try uint32) string {
	return fmt.Sprintf("%s/%d/%016x.%016x.%08x", move, from, epoch, term, try)
}

// MoveOf returns the move of a ticket.
func MoveOf(ticket string) string {
	move, _, _ := strings.Cut(ticket, "/")
	return move
}

// later reports whether a ticket is of a later attempt than another one.
func later(ticket, other string) bool {
	return ticket[strings.LastIndexByte(ticket, '/')+1:] > other[strings.LastIndexByte(other, '/')+1:]
}

// slotOps returns the steps of a command about slots: a line of an entry is limited.
func slotOps(words []string, slots *SlotSet) (ops []Op) {
	line := slices.Clone(words)
	slots.Ranges(func(first, last uint16) {
		if line = append(line, strconv.Itoa(int(first))+"-"+strconv.Itoa(int(last))); len(line) == 60 {
			ops = append(ops, internalOp(line...))
			line = slices.Clone(words)
		}
	})
	if len(line) > len(words) {
		ops = append(ops, internalOp(line...))
	}
	return ops
}

// Seal returns the steps that have the group refuse slots.
func Seal(slots *SlotSet) []Op { return slotOps([]string{"#seal"}, slots) }

// Purge returns the steps that delete keys of slots that the group doesn't serve, up to keys for each step. Their replies
// are the numbers of deleted ones.
func Purge(slots *SlotSet, keys int) []Op {
	return slotOps([]string{"#purge", strconv.Itoa(keys)}, slots)
}

// Take returns the steps that have the group take keys of slots that it doesn't serve.
func Take(ticket string, slots *SlotSet) []Op { return slotOps([]string{"#take", ticket}, slots) }

// Clear returns the step that deletes up to so many keys of slots that Take has named, as long as none have come.
func Clear(ticket string, keys int) Op { return internalOp("#clear", ticket, strconv.Itoa(keys)) }

// Drop returns the step that ends the taking.
func Drop(ticket string) Op { return internalOp("#drop", ticket) }

// Into returns the step that puts keys into slots that Take has named. Pieces count from 1.
func Into(ticket string, piece uint64, ops []Op) Op {
	return Op{Tx: append([]Op{internalOp("#into", ticket, strconv.FormatUint(piece, 10))}, ops...), Slot: -1}
}

// parseSlots adds ranges to a set.
func parseSlots(set *SlotSet, args [][]byte) {
	for _, r := range args {
		from, to, _ := strings.Cut(string(r), "-")
		first, err1 := strconv.ParseUint(from, 10, 14)
		last, err2 := strconv.ParseUint(to, 10, 14)
		if err1 == nil && err2 == nil {
			set.Add(uint16(first), uint16(last))
		}
	}
}

// seal implements #seal.
func seal(c *frame) {
	m := c.m
	if m.owned == nil {
		return
	}
	var set SlotSet
	parseSlots(&set, c.Args[1:])
	owned, sealed := *m.owned, SlotSet{}
	if m.Transfer.sealed != nil {
		sealed = *m.Transfer.sealed
	}
	for i := range set {
		sealed[i] |= set[i] & owned[i]
		if !planted.On(planted.SealedSlotServed) {
			owned[i] &^= set[i]
		}
	}
	m.owned, m.Transfer.sealed, m.Transfer.sealedAt = &owned, &sealed, m.index
	m.Transfer.strangers.Store(true)
	m.Waiting.watches.breakIn(&set) // what happens to the keys elsewhere isn't seen here
	m.notifyReplaced()              // before another group can answer a write to them
	c.OK()
}

// take implements #take.
func take(c *frame) {
	m := c.m
	if m.owned == nil {
		return
	}
	ticket := string(c.Args[1])
	var set SlotSet
	parseSlots(&set, c.Args[2:])
	switch {
	case set.meets(m.owned):
		c.Error(errTakesOwn)
		return
	case m.Transfer.sealed != nil && set.meets(m.Transfer.sealed):
		c.Error(errTakesSealed)
		return
	}
	for _, t := range m.Transfer.taking {
		if t.ticket != ticket && t.slots.meets(&set) && !later(ticket, t.ticket) && !planted.On(planted.LateAttemptAccepted) {
			c.Error(errTakesLate)
			return
		}
	}
	m.Transfer.taking = slices.DeleteFunc(m.Transfer.taking, func(t *taking) bool { return t.ticket != ticket && t.slots.meets(&set) })
	t := m.Transfer.takingOf(ticket)
	if t == nil {
		t = &taking{ticket: ticket}
		m.Transfer.taking = append(m.Transfer.taking, t)
	}
	if t.pieces == 0 {
		for i := range set {
			t.slots[i] |= set[i]
		}
	}
	m.Transfer.strangers.Store(true)
	c.OK()
}

const (
	errTakesOwn    = "ERR the group serves some of the slots"
	errTakesSealed = "ERR the group hasn't finished giving some of the slots away"
	errTakesLate   = "ERR the group takes some of the slots in a later attempt"
	errNoTaking    = "ERR the group takes no keys for this attempt any more"
	errNoPiece     = "ERR the piece before this one is missing"
)

func (tr *Transfer) takingOf(ticket string) *taking {
	for _, t := range tr.taking {
		if t.ticket == ticket {
			return t
		}
	}
	return nil
}

// clearTaken implements #clear.
func clearTaken(c *frame) {
	budget, err := strconv.Atoi(string(c.Args[2]))
	t := c.m.Transfer.takingOf(string(c.Args[1]))
	if err != nil || t == nil || t.pieces > 0 {
		c.Int(0)
		return
	}
	c.Int(int64(c.m.Transfer.deleteAll(&t.slots, budget)))
}

// drop implements #drop.
func drop(c *frame) {
	c.m.Transfer.taking = slices.DeleteFunc(c.m.Transfer.taking, func(t *taking) bool { return t.ticket == string(c.Args[1]) })
	c.OK()
}

// moves reports whether a transaction brings keys of slots that are on their way here.
func moves(tx []Op) bool { return len(tx) > 0 && tx[0].Cmd != nil && tx[0].Cmd.Name == "#INTO" }

// runInto runs such a transaction. What holds clients' writes back doesn't hold for it, but for the lack of memory.
func (tr *Transfer) runInto(tx []Op, reply *resp.Writer, seed *Rand) {
	t := tr.takingOf(string(tx[0].Args[1]))
	piece, err := strconv.ParseUint(string(tx[0].Args[2]), 10, 64)
	switch {
	case t == nil:
		reply.Error(errNoTaking)
		return
	case err != nil || piece > t.pieces+1:
		reply.Error(errNoPiece)
		return
	case piece <= t.pieces && !planted.On(planted.PieceAppliedTwice): // it has come before
		reply.OK()
		return
	case tr.m.deny > 0 && tr.m.refusesTx(tx):
		reply.Error(errExecOOM)
		return
	}
	t.pieces = piece
	reply.Array(len(tx))
	if len(tx) > 1 && (Region{tr.m}).brought(&tx[1]) {
		reply.OK()
		tx = append(tx[:1:1], tx[2:]...)
	}
	refusal, feed, heard, tracker := tr.m.writeRefusal, tr.m.feed, tr.m.heard, tr.m.tracker
	tr.bringing = true
	tr.m.writeRefusal, tr.m.feed = NoRefusal, nil // who follows hears of the slots when the group serves them
	tr.m.tracker = nil                            // and who caches keys when the other group doesn't serve them any more
	tr.m.heard = heard && tr.m.slotted            // where clients see no slots nothing has happened to the keys
	reserved := 0
	for i := range tx {
		if !tx[i].Internal() {
			slot := hashslot.Of(tx[i].Args[1])
			if !t.slots.Has(slot) {
				reply.Error(errNoTaking)
				continue
			}
			if tr.part == nil {
				tr.forgetParts(slot)
			}
			if i >= reserved {
				reserved = i + tr.reserve(tx[i:], slot)
			}
		}
		tr.m.runCmd(&tx[i], reply, nil, seed)
	}
	tr.part = nil
	tr.m.writeRefusal, tr.m.feed, tr.m.heard, tr.m.tracker, tr.bringing = refusal, feed, heard, tracker, false
}

// into implements #into, whose work runInto does. Elsewhere than in front of its transaction it does nothing.
func into(c *frame) { c.OK() }

// purge implements #purge.
func purge(c *frame) {
	m := c.m
	budget, err := strconv.Atoi(string(c.Args[1]))
	if err != nil || m.owned == nil {
		return
	}
	var set SlotSet
	parseSlots(&set, c.Args[2:])
	m.Transfer.keep(&set)
	c.Int(int64(m.Transfer.deleteAll(&set, budget)))
}

// deleteAll deletes up to budget keys of slots that the group doesn't serve, and returns how many.
func (tr *Transfer) deleteAll(set *SlotSet, budget int) (deleted int) {
	for db := range tr.m.ks.Databases() {
		deleted += tr.deleteIn(db, set, budget-deleted)
	}
	return deleted + tr.deleteIn(keyspace.Aside, set, budget-deleted)
}

// deleteIn is deleteAll for one database.
func (tr *Transfer) deleteIn(db int, set *SlotSet, budget int) (deleted int) {
	if tr.m.ks.DB(db).Len() == 0 {
		return 0
	}
	var key []byte
	var warmer keyspace.Warmer
	set.Ranges(func(first, last uint16) {
		for slot := int(first); slot <= int(last); slot++ {
			d := tr.m.ks.DB(db).Slot(uint16(slot))
			for ; deleted < budget && d.Len() > 0; deleted++ {
				warmer.WalkBack(d, d.Len()-1)
				key = append(key[:0], d.At(d.Len()-1).Key()...)
				tr.m.ks.Delete(db, uint16(slot), key)
				tr.m.mix(key)
			}
		}
	})
	return deleted
}

// callOff ends the copying of keys from and to other groups. It begins anew.
func (tr *Transfer) callOff() {
	tr.taking = nil
	if tr.outgoing != nil {
		tr.outgoing.lose()
	}
}

// keep takes out of a set the slots whose keys the group needs.
func (tr *Transfer) keep(set *SlotSet) {
	for i := range set {
		set[i] &^= tr.m.owned[i]
		if tr.sealed != nil {
			set[i] &^= tr.sealed[i]
		}
		for _, t := range tr.taking {
			set[i] &^= t.slots[i]
		}
	}
}

// Sealed returns the slots that the group has given up without knowing who has them now, nil for none, and the index of
// the last seal, which names it to Lift.
func (tr *Transfer) Sealed() (slots *SlotSet, at uint64) { return tr.sealed, tr.sealedAt }

// Takes returns the tickets for which keys come.
func (tr *Transfer) Takes() (tickets []string) {
	for _, t := range tr.taking {
		tickets = append(tickets, t.ticket)
	}
	return tickets
}

// coming returns the slots whose keys come, nil for none.
func (tr *Transfer) coming() *SlotSet {
	if len(tr.taking) == 0 {
		return nil
	}
	var set SlotSet
	for _, t := range tr.taking {
		for i := range set {
			set[i] |= t.slots[i]
		}
	}
	return &set
}

// Strangers returns the slots of which the group has keys that it has no use for.
func (tr *Transfer) Strangers() *SlotSet {
	if tr.m.owned == nil || !tr.strangers.Load() {
		return nil
	}
	var set SlotSet
	set.Add(0, hashslot.Count-1)
	tr.keep(&set)
	found := false
	for slot := range uint16(hashslot.Count) {
		if set.Has(slot) && tr.m.ks.HeldInSlot(slot) == 0 {
			set.Remove(slot)
		}
		found = found || set.Has(slot)
	}
	if !found {
		if tr.sealed == nil && len(tr.taking) == 0 {
			tr.strangers.Store(false) // nobody looks again before slots change
		}
		return nil
	}
	return &set
}

// Foreign returns how many keys of a database are copies: another group serves them, or still does.
func (tr *Transfer) Foreign(db int) int { return tr.foreignKeys(db) }

// foreignKeys returns how many keys of a database are in slots that the group doesn't serve.
func (tr *Transfer) foreignKeys(db int) (n int) {
	if tr.m.owned == nil || !tr.strangers.Load() {
		return 0
	}
	for slot := range uint16(hashslot.Count) {
		if !tr.m.owned.Has(slot) {
			n += tr.m.ks.DB(db).Slot(slot).Len()
		}
	}
	return n
}

// shows reports whether clients may see a key that they haven't named.
func (tr *Transfer) shows(e *keyspace.Entry) bool {
	return tr.m.owned == nil || !tr.strangers.Load() || tr.m.owned.Has(hashslot.Of([]byte(e.Key())))
}

// settleTaken ends the taking of slots that the group serves now.
func (tr *Transfer) settleTaken() {
	tr.taking = slices.DeleteFunc(tr.taking, func(t *taking) bool {
		left := uint64(0)
		for i := range t.slots {
			t.slots[i] &^= tr.m.owned[i]
			left |= t.slots[i]
		}
		return left == 0
	})
}

func formatTaking(all []*taking) string {
	words := make([]string, len(all))
	for i, t := range all {
		words[i] = t.ticket + "=" + strconv.FormatUint(t.pieces, 10) + "," + strings.ReplaceAll(formatOwned(&t.slots), " ", ",")
	}
	return strings.Join(words, " ")
}

// parseMoving reads what a snapshot says about slots on their way.
func (tr *Transfer) parseMoving(sealed, takings string) error {
	bad := func(name, text string) error { return fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, name, text) }
	if at, ranges, ok := strings.Cut(sealed, " "); ok {
		var err error
		if tr.sealedAt, err = strconv.ParseUint(at, 10, 64); err != nil {
			return bad(auxSealed, sealed)
		}
		tr.sealed = &SlotSet{}
		parseSlots(tr.sealed, bytesOf(strings.Fields(ranges)))
	} else if sealed != "" {
		return bad(auxSealed, sealed)
	}
	for _, word := range strings.Fields(takings) {
		ticket, rest, ok := strings.Cut(word, "=")
		pieces, ranges, ok2 := strings.Cut(rest, ",")
		n, err := strconv.ParseUint(pieces, 10, 64)
		if !ok || !ok2 || err != nil {
			return bad(auxTaking, takings)
		}
		t := &taking{ticket: ticket, pieces: n}
		parseSlots(&t.slots, bytesOf(strings.Split(ranges, ",")))
		tr.taking = append(tr.taking, t)
	}
	return nil
}

// formatSealed is what a snapshot says about sealed slots.
func (tr *Transfer) formatSealed() string {
	return strconv.FormatUint(tr.sealedAt, 10) + " " + formatOwned(tr.sealed)
}

func bytesOf(words []string) [][]byte {
	out := make([][]byte, len(words))
	for i, w := range words {
		out[i] = []byte(w)
	}
	return out
}
