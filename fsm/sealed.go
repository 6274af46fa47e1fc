package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// Transfer is a shard's state for slot migration, both as the source and as the target.
type Transfer struct {
	m         *Machine
	outgoing  *Outgoing     // The copy to another shard, or nil.
	bringing  bool          // An #into transaction is running.
	part      *valuePart    // Set if the next RESTORE holds only a part of a value.
	sealed    *SlotSet      // Slots that are no longer served, and may have no new owner yet.
	sealedAt  uint64        // The log index of the last #seal, or 0 if no slots are sealed.
	strangers atomic.Bool   // There may be keys in slots that the shard does not serve.
	taking    []*slotImport // The imports in progress.
	decoder   rdb.Decoder   // Used during RESTORE, to save an allocation for each key.
}

// This file implements the log commands of slot migration. slots/shift.go describes the protocol,
// and node/internal/migration/step.go drives it. The source shard logs:
//
//	#seal <first>-<last> ...           stops serving the slots, until #own lifts this seal
//	#purge <keys> <first>-<last> ...   deletes up to <keys> keys of slots that have left
//
// The target shard logs:
//
//	#take <ticket> <first>-<last> ...  starts to import the slots
//	#clear <ticket> <keys>             deletes up to <keys> leftover keys, before the first chunk
//	#into <ticket> <chunk>             begins a transaction that stores a chunk of keys
//	#some <room>                       the next RESTORE has a part of a value (migration_large_values.go)
//	#rest <room>                       the next RESTORE has the last part
//	#drop <ticket>                     cancels the import; its keys can then be purged
//
// In #some and #rest, <room> is the capacity with which the first part creates the value, and 0 for
// later parts.
//
// A ticket identifies one attempt, and acts as a fencing token. A later attempt for a slot
// supersedes an earlier one, whose chunks are then refused. Neither a deposed primary nor a delayed
// message can thus restore outdated values. Chunks are numbered, so duplicates are ignored.
//
// Keys in slots that a shard does not serve are part of its state and snapshots, but are hidden
// from clients and omitted from exported files. The command #own (internal.go) sets the slots that
// a shard serves, and so completes or cancels a migration.

// slotImport is one attempt to migrate slots to this shard.
type slotImport struct {
	ticket string
	chunks uint64 // The number of chunks received.
	slots  SlotSet
}

// Ticket returns the ID of a migration attempt. Tickets for a slot are ordered by epoch, term and
// try. epoch is that of the source's slots, and rises whenever a slot changes its owner. term is
// the Raft term of the source's primary, and try counts that primary's attempts.
func Ticket(move string, from uint32, epoch, term uint64, try uint32) string {
	return fmt.Sprintf("%s/%d/%016x.%016x.%08x", move, from, epoch, term, try)
}

// MoveOf returns the ID of the migration to which a ticket belongs.
func MoveOf(ticket string) string {
	move, _, _ := strings.Cut(ticket, "/")
	return move
}

// later reports whether ticket belongs to a later attempt than other.
func later(ticket, other string) bool {
	return ticket[strings.LastIndexByte(ticket, '/')+1:] > other[strings.LastIndexByte(other, '/')+1:]
}

// slotOps appends slot ranges to a command. It may return several operations, because the length of
// a line in an entry is limited.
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

// Seal returns the operations that make the shard stop serving slots.
func Seal(slots *SlotSet) []Op { return slotOps([]string{"#seal"}, slots) }

// Purge returns the operations that delete keys in slots that the shard no longer needs. Each
// deletes up to the given number, and replies with its count.
func Purge(slots *SlotSet, keys int) []Op {
	return slotOps([]string{"#purge", strconv.Itoa(keys)}, slots)
}

// Take returns the operations that start an import of slots.
func Take(ticket string, slots *SlotSet) []Op { return slotOps([]string{"#take", ticket}, slots) }

// Clear returns the operation that deletes up to the given number of leftover keys in an import's
// slots. It has no effect after the first chunk.
func Clear(ticket string, keys int) Op { return internalOp("#clear", ticket, strconv.Itoa(keys)) }

// Drop returns the operation that cancels an import.
func Drop(ticket string) Op { return internalOp("#drop", ticket) }

// Into returns the operation that stores a chunk of an import. piece is its number, starting at 1.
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
		owned[i] &^= set[i]
	}
	m.owned, m.Transfer.sealed, m.Transfer.sealedAt = &owned, &sealed, m.index
	m.Transfer.strangers.Store(true)
	m.Waiting.watches.breakIn(&set) // This shard will not see further changes to the keys.
	m.notifyReplaced()              // Invalidate client caches before another shard accepts writes.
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
		if t.ticket != ticket && t.slots.meets(&set) && !later(ticket, t.ticket) {
			c.Error(errTakesLate)
			return
		}
	}
	m.Transfer.taking = slices.DeleteFunc(m.Transfer.taking, func(t *slotImport) bool { return t.ticket != ticket && t.slots.meets(&set) })
	t := m.Transfer.importOf(ticket)
	if t == nil {
		t = &slotImport{ticket: ticket}
		m.Transfer.taking = append(m.Transfer.taking, t)
	}
	if t.chunks == 0 {
		for i := range set {
			t.slots[i] |= set[i]
		}
	}
	m.Transfer.strangers.Store(true)
	c.OK()
}

const (
	errTakesOwn     = "ERR the group serves some of the slots"
	errTakesSealed  = "ERR the group hasn't finished giving some of the slots away"
	errTakesLate    = "ERR the group takes some of the slots in a later attempt"
	errNoImport     = "ERR the group takes no keys for this attempt any more"
	errMissingChunk = "ERR the piece before this one is missing"
)

func (tr *Transfer) importOf(ticket string) *slotImport {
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
	t := c.m.Transfer.importOf(string(c.Args[1]))
	if err != nil || t == nil || t.chunks > 0 {
		c.Int(0)
		return
	}
	c.Int(int64(c.m.Transfer.deleteAll(&t.slots, budget)))
}

// drop implements #drop.
func drop(c *frame) {
	c.m.Transfer.taking = slices.DeleteFunc(c.m.Transfer.taking, func(t *slotImport) bool { return t.ticket == string(c.Args[1]) })
	c.OK()
}

// moves reports whether a transaction begins with #into.
func moves(tx []Op) bool { return len(tx) > 0 && tx[0].Cmd != nil && tx[0].Cmd.Name == "#INTO" }

// runInto stores a chunk of migrating keys. Of the reasons to refuse a client's writes, only a lack
// of memory applies.
func (tr *Transfer) runInto(tx []Op, reply *resp.Writer, seed *Rand) {
	t := tr.importOf(string(tx[0].Args[1]))
	piece, err := strconv.ParseUint(string(tx[0].Args[2]), 10, 64)
	switch {
	case t == nil:
		reply.Error(errNoImport)
		return
	case err != nil || piece > t.chunks+1:
		reply.Error(errMissingChunk)
		return
	case piece <= t.chunks: // A duplicate.
		reply.OK()
		return
	case tr.m.deny > 0 && tr.m.refusesTx(tx):
		reply.Error(errExecOOM)
		return
	}
	t.chunks = piece
	reply.Array(len(tx))
	// A chunk may begin with the source's state of replication between regions, which is not a key.
	if len(tx) > 1 && (Region{tr.m}).acceptMigrated(&tx[1]) {
		reply.OK()
		tx = append(tx[:1:1], tx[2:]...)
	}
	// These writes only move keys, so suspend the usual checks and notifications. The feed is the
	// stream of effects that Redis replicas and append-only files consume.
	refusal, feed, heard, tracker := tr.m.writeRefusal, tr.m.feed, tr.m.heard, tr.m.tracker
	tr.bringing = true
	tr.m.writeRefusal, tr.m.feed = NoRefusal, nil // The feed learns of the slots once they are served.
	tr.m.tracker = nil                            // The source invalidates client caches at the seal.
	tr.m.heard = heard && tr.m.slotted            // In plain mode, migration raises no events.
	reserved := 0
	for i := range tx {
		if !tx[i].Internal() {
			slot := hashslot.Of(tx[i].Args[1])
			if !t.slots.Has(slot) {
				reply.Error(errNoImport)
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

// into is the handler of #into. It only replies, because runInto does the work.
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
	m.Transfer.excludeNeeded(&set)
	c.Int(int64(m.Transfer.deleteAll(&set, budget)))
}

// deleteAll deletes up to budget keys in the slots, which the shard must not serve, and returns
// their number.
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

// callOff aborts all incoming and outgoing copies, so that their migrations must restart. SWAPDB
// and the switch to a restored backup call it, because they make the copied keys obsolete.
func (tr *Transfer) callOff() {
	tr.taking = nil
	if tr.outgoing != nil {
		tr.outgoing.lose()
	}
}

// excludeNeeded removes from set the slots that are served, sealed or being imported.
func (tr *Transfer) excludeNeeded(set *SlotSet) {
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

// Sealed returns the sealed slots or nil, and the log index of the last seal, which identifies it
// for Lift.
func (tr *Transfer) Sealed() (slots *SlotSet, at uint64) { return tr.sealed, tr.sealedAt }

// Takes returns the tickets of the imports in progress.
func (tr *Transfer) Takes() (tickets []string) {
	for _, t := range tr.taking {
		tickets = append(tickets, t.ticket)
	}
	return tickets
}

// coming returns the slots that are being imported, or nil.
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

// Strangers returns the slots that hold leftover keys to purge, or nil.
func (tr *Transfer) Strangers() *SlotSet {
	if tr.m.owned == nil || !tr.strangers.Load() {
		return nil
	}
	var set SlotSet
	set.Add(0, hashslot.Count-1)
	tr.excludeNeeded(&set)
	found := false
	for slot := range uint16(hashslot.Count) {
		if set.Has(slot) && tr.m.ks.HeldInSlot(slot) == 0 {
			set.Remove(slot)
		}
		found = found || set.Has(slot)
	}
	if !found {
		if tr.sealed == nil && len(tr.taking) == 0 {
			tr.strangers.Store(false) // Skip the search until the slots change again.
		}
		return nil
	}
	return &set
}

// Foreign returns how many keys of a database are in slots that the shard does not serve.
func (tr *Transfer) Foreign(db int) int { return tr.foreignKeys(db) }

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

// shows reports whether commands such as KEYS and SCAN may return a key.
func (tr *Transfer) shows(e *keyspace.Entry) bool {
	return tr.m.owned == nil || !tr.strangers.Load() || tr.m.owned.Has(hashslot.Of([]byte(e.Key())))
}

// settleTaken removes the slots that the shard now serves from the imports, and drops empty
// imports.
func (tr *Transfer) settleTaken() {
	tr.taking = slices.DeleteFunc(tr.taking, func(t *slotImport) bool {
		left := uint64(0)
		for i := range t.slots {
			t.slots[i] &^= tr.m.owned[i]
			left |= t.slots[i]
		}
		return left == 0
	})
}

// formatTaking encodes the imports for a snapshot. Each is one word of the form
//
//	<ticket>=<chunks>,<first>-<last>,...
func formatTaking(all []*slotImport) string {
	words := make([]string, len(all))
	for i, t := range all {
		words[i] = t.ticket + "=" + strconv.FormatUint(t.chunks, 10) + "," + strings.ReplaceAll(formatOwned(&t.slots), " ", ",")
	}
	return strings.Join(words, " ")
}

// parseMoving restores the sealed slots and the imports from a snapshot's fields.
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
	for word := range strings.FieldsSeq(takings) {
		ticket, rest, ok := strings.Cut(word, "=")
		pieces, ranges, ok2 := strings.Cut(rest, ",")
		n, err := strconv.ParseUint(pieces, 10, 64)
		if !ok || !ok2 || err != nil {
			return bad(auxTaking, takings)
		}
		t := &slotImport{ticket: ticket, chunks: n}
		parseSlots(&t.slots, bytesOf(strings.Split(ranges, ",")))
		tr.taking = append(tr.taking, t)
	}
	return nil
}

// formatSealed encodes the sealed slots for a snapshot, as "<log index> <first>-<last> ...".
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
