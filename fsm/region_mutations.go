package fsm

import (
	"slices"

	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// To merge concurrent writes, the regions of an active-active database must know which elements a
// command has changed, and how: two increments add up, whereas two assignments conflict. A mutation
// record states that. A command's "effects" are the commands that a Redis replica would receive.
//
// This file collects the mutation records (converge.Deed) of a log entry while it runs. They then
// become the entry's deltas, which the other regions merge (region_deltas.go).
//
// Most records are derived from a command's effects (feed.go). An effect without a rule of its own
// counts as replacing its keys, which is always safe. A handler records its mutations itself if it
// increments a counter, or if its effect does not name the changed elements.

// suppressMutations ignores effects until the returned function is called. Code that records a
// change itself, such as the expiry of a key, calls it so that the effects of that change do not
// add a second record.
func (r Region) suppressMutations() (again func()) {
	part := &r.m.region
	before := part.said
	part.said = true
	return func() { part.said = before }
}

// record adds a mutation record if this shard is the one that replicates the change (stamps), or if
// the key is another shard's that a cross-shard transaction has brought here (borrowed). In the
// latter case, attachMutations later sends the record to that shard.
func (r Region) record(db int, key []byte, deed converge.Deed) {
	slot := hashslot.Of(key)
	if borrowed := r.m.KeyLoans.step.has(db, key); borrowed || r.stamps(db, slot, key) {
		r.addRecord(slot, db, key, deed, borrowed)
	}
}

func (r Region) addRecord(slot uint16, db int, key []byte, deed converge.Deed, borrowed bool) {
	e := &r.m.region.effects
	from := len(e.text)
	e.text = deed.Append(e.text, db, key)
	e.all = append(e.all, slotEffect{slot: slot, from: from, to: len(e.text), borrowed: borrowed, looks: !deed.Writes()})
}

// recordBefore runs before a write. It records the previous length of the command's lists, which
// its effects do not reveal. A list's edits are later replayed on the position identifiers of its
// elements (converge/list.go). If it has none yet, they must be created for that length.
func (r Region) recordBefore(c *frame, cmd *Command) {
	if r.m.region.said = false; cmd.Group != "list" {
		return
	}
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], c.Args)
	for _, i := range keys {
		if e := c.Database().Find(hashslot.Of(c.Args[i]), c.Args[i]); e != nil && e.Kind() == keyspace.KindList {
			r.record(c.DB, c.Args[i], converge.See(e.List().Len()))
		}
	}
}

// effect is a propagated command. It implements call.Effect for the command's table entry.
type effect struct {
	region Region
	cmd    *Command
	args   [][]byte
	db     int
}

func (e *effect) Find(key []byte) *keyspace.Entry {
	return e.region.m.ks.DB(e.db).Find(hashslot.Of(key), key)
}

func (e *effect) Record(key []byte, mutation converge.Deed) { e.region.record(e.db, key, mutation) }

func (e *effect) RecordWritten(mutation converge.Deed) {
	op := Op{Cmd: e.cmd, Args: e.args, DB: e.db}
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if use.Writes {
			e.region.record(db, key, mutation)
		}
	})
}

func (e *effect) Send(args ...[]byte) { e.region.note(e.db, args[1], args...) }

// recordMutations derives the mutation records from the effect, whose first key is key. A patch is
// a record that holds the command itself, which other regions can replay instead of receiving the
// whole value. It is used for commands that allow it (Patches), and for streams that only one
// region writes.
func (e *effect) recordMutations(key []byte) {
	stream := writesStream(e.cmd)
	switch {
	case e.cmd.Patches && e.Find(key) == nil: // It has removed the last element of an object.
		e.Record(key, converge.Replace())
	case e.cmd.Patches, stream && !e.region.shares(key):
		e.Record(key, converge.Patch(e.args))
	case e.cmd.Mutations != nil:
		e.cmd.Mutations(e, e.args)
	case !stream: // The handlers of the other stream commands record their own mutations.
		e.RecordWritten(converge.Replace())
	}
}

// shares reports whether all regions may write the stream at key, and the running command
// originates in this region.
func (r Region) shares(key []byte) bool {
	return r.State().Merges() && !r.m.streaming && r.State().Homes.writer(key) == Everybody
}

// In a cross-shard transaction, the participating shards lock their keys and transfer them to a
// coordinating shard. That shard runs the commands, and sends each participant its changed keys (a
// write-back). A write-back can also carry notes: named metadata that is encoded like a hidden key.
//
// Mutation records return to the participants in a note named mutationsName. Otherwise, a
// participant would see an increment as a new value, which would conflict with another region's
// increment instead of adding to it.

const mutationsName = "deeds"

// attachMutations moves the records for other shards' keys into changed, which holds the write-back
// for each participant. Only keys whose whole value was transferred need them. For the others, the
// participant runs commands from the write-back, which produce their own records.
func (r Region) attachMutations(b *runningTx, changed [][]HeldKey) {
	e, texts := &r.m.region.effects, make([][]byte, len(changed))
	e.all = slices.DeleteFunc(e.all, func(one slotEffect) bool {
		if one.borrowed {
			converge.EachDeed(e.text[one.from:one.to], func(db int, key []byte, _ converge.Deed) {
				if k := b.keys[watchedKey{db, string(key)}]; k.sent == sendsValue {
					texts[k.participant] = append(texts[k.participant], e.text[one.from:one.to]...)
				}
			})
		}
		return one.borrowed
	})
	for lender, text := range texts {
		if len(text) > 0 {
			changed[lender] = append(changed[lender], noteFor(&b.loans[lender], mutationsName, text))
		}
	}
}

// acceptMutations runs in a participant when the write-back for its key locks lo arrives. It
// records the mutations in the write-back, and derives one for each changed key that has none. It
// must run before the keys get their new values.
func (r Region) acceptMutations(lo *lockSet, changed []HeldKey) {
	told := map[watchedKey]bool{}
	isLent := func(db int, key []byte) bool {
		k := r.m.KeyLoans.locked[watchedKey{db, string(key)}]
		return k != nil && k.set == lo
	}
	for _, text := range notesIn(changed, mutationsName) {
		converge.EachDeed(text, func(db int, key []byte, deed converge.Deed) {
			if isLent(db, key) {
				told[watchedKey{db, string(key)}] = told[watchedKey{db, string(key)}] || deed.Writes()
				r.record(db, key, deed)
			}
		})
	}
	for _, h := range changed {
		switch _, note := metadataName(&h); {
		case note, !isLent(h.DB, h.Key):
		case r.holdsOwnObject(&h):
			// A command may have changed the object without naming its key, as TS.ADD does with the
			// destination of a compaction rule. That leaves no record.
			r.record(h.DB, h.Key, converge.Replace())
		case told[watchedKey{h.DB, string(h.Key)}]:
		case h.Value == nil && h.Aside == nil: // No command has deleted it, so it has expired.
			r.recordExpiry(h.DB, h.Key)
		case !r.wasRead(&h):
			r.record(h.DB, h.Key, converge.Replace())
		}
	}
}

// holdsOwnObject reports whether a key in a write-back held an object (a value of a registered
// type, such as a time series) that only this region writes.
func (r Region) holdsOwnObject(h *HeldKey) bool {
	e := r.m.ks.DB(h.DB).Find(hashslot.Of(h.Key), h.Key)
	return e != nil && e.Kind() == keyspace.KindObject && r.State().Homes.writer(h.Key) == ThisRegion
}

// wasRead is for a key that a write-back changes without a mutation record. It reports whether that
// key is a stream that all regions write. The change is then a read by its consumer groups, which
// is local to this region.
func (r Region) wasRead(h *HeldKey) bool {
	shared := r.shares(h.Key)
	e := r.m.ks.DB(h.DB).Find(hashslot.Of(h.Key), h.Key)
	return shared && e != nil && e.Kind() == keyspace.KindStream
}
