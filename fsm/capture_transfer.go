package fsm

import (
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// A capture (CHANGES CREATE) collects changes from all shards in one stream. A key's changes must
// stay in order even if a cross-shard transaction or slot migration takes the key to another shard.
// The sender therefore attaches a vector, which identifies the changes that are still undelivered,
// and the receiver's later changes wait for those.
//
// Each shard queues a capture's undelivered changes in an outbox. If changes are lost, the capture
// begins a new epoch, and a reset entry in the stream tells its readers. A vector is valid only
// within its epoch.
//
// This file has what captures add to keys that pass between shards. In a cross-shard transaction,
// the participants lock their keys and send them to a coordinating shard, which runs the commands
// and returns the new values in write-backs. That shard records the whole transaction, and the
// participants record nothing.

// These name the notes that accompany locked keys. A note is metadata that is encoded as one more
// key (noteFor). Write-backs have only the first.
const (
	vectorsName = "vectors"
	factsName   = "captured"
)

// vectors encodes the vector of each capture. It returns nil if all are empty.
func (c Captures) vectors() (b []byte) {
	for _, sc := range c.all {
		if !sc.outbox.Idle() {
			b = sc.outbox.Vector().Append(wire.AppendNumbers(b, sc.ID, uint64(sc.outbox.Epoch)))
		}
	}
	return b
}

// hearVectors takes what vectors has returned in another shard, and makes this shard's later
// changes wait for the changes that it names. A vector of a later epoch moves the outbox to that
// epoch, and one of an earlier epoch is ignored. If a vector names changes of this shard that the
// outbox has never had, they were lost, and a new epoch begins.
func (c Captures) hearVectors(b []byte) {
	for r := (wire.Reader{Rest: b}); len(r.Rest) > 0; {
		sc, epoch, v := c.byID(r.Number()), capture.Epoch(r.Number()), capture.ReadVector(&r)
		if sc != nil && !r.Bad && c.enter(sc, epoch) && !sc.outbox.Hear(v) {
			c.restart(sc, capture.Recovery)
		}
	}
}

// hearNotes merges the vectors that have arrived with keys.
func (c Captures) hearNotes(keys []HeldKey) {
	for _, text := range notesIn(keys, vectorsName) {
		c.hearVectors(text)
	}
}

// annotate adds the notes to the keys that a participant is about to send (lent). offers says for
// each key how much of its value is sent.
//
// The facts are what the coordinating shard cannot tell from the keys themselves:
//
//   - The definition of each key that is a capture's stream, so that the restrictions on such
//     streams apply there too (capture_guard.go).
//   - The real state of each stand-in that might expire there, so that the recorded expiry
//     describes the real value. A stand-in is sent in place of a value that is not needed.
func (c Captures) annotate(lent *Loan, offers []Offer) {
	var facts []byte
	for i, h := range lent.Keys {
		head := func(isStream bool) []byte {
			return wire.AppendBool(wire.AppendBytes(wire.AppendNumbers(facts, uint64(h.DB)), h.Key), isStream)
		}
		if def := c.StreamAt(h.DB, h.Key); def != nil {
			facts = def.Append(head(true))
		} else if h.ExpireAt != 0 && !offers[i].Whole() {
			e, set := c.m.ks.DB(h.DB).Find(hashslot.Of(h.Key), h.Key), c.matching(h.DB, h.Key)
			if e != nil && set != 0 {
				state := capture.Describe(e, min(c.valueLimit(set), max(maxItemBytes-len(facts), 0)))
				state.Expires = h.ExpireAt
				facts = state.Append(head(false))
			}
		}
	}
	if facts != nil {
		lent.Keys = append(lent.Keys, noteFor(lent, factsName, facts))
	}
	if v := c.vectors(); v != nil && len(lent.Keys) > 0 {
		lent.Keys = append(lent.Keys, noteFor(lent, vectorsName, v))
	}
}

// borrowed reads the notes of all participants at the coordinating shard, before their transaction
// runs. b.loans has the keys that each of them has sent.
func (c Captures) borrowed(b *runningTx) {
	for i := range b.loans {
		c.hearNotes(b.loans[i].Keys)
		for _, facts := range notesIn(b.loans[i].Keys, factsName) {
			b.readFacts(wire.Reader{Rest: facts})
		}
	}
}

// readFacts decodes the facts of annotate, and attaches each to its key.
func (b *runningTx) readFacts(r wire.Reader) {
	for len(r.Rest) > 0 {
		switch k := b.keys[watchedKey{int(r.Number()), string(r.Bytes())}]; {
		case k == nil:
			return
		case r.Bool():
			def := catalog.ReadCapture(&r)
			k.stream, b.hasStreams = &def, true
		default:
			state := capture.ReadState(&r)
			k.original = &state
		}
	}
}

// original returns the real state of a key that is still a stand-in, or nil. b may be nil.
func (b *runningTx) original(db int, key []byte) *capture.State {
	if b == nil {
		return nil
	}
	if k := b.keys[watchedKey{db, string(key)}]; k != nil && !k.changed {
		return k.original
	}
	return nil
}

// returning records a transaction's changes at the coordinating shard. It must run before
// extractKeys moves the participants' keys into the write-backs, because recording reads their
// values. extractKeys returns a key that has expired by now as deleted, so that expiry is recorded
// here too.
func (c Captures) returning(b *runningTx) {
	m := c.m
	for _, k := range b.order {
		if e := m.ks.DB(k.DB).Find(hashslot.Of(k.Key), k.Key); e != nil && m.KeyLoans.expiresHere(e.ExpireAt()) {
			c.removing('x', k.DB, k.Key)
			if changed := c.step.find(k.DB, k.Key); changed != nil {
				changed.event, changed.gone = "expired", true
			}
		}
	}
	c.record()
}

// appendVectors adds the vectors to each write-back that changes a key, so that the participant's
// later changes are delivered after the transaction's.
func (c Captures) appendVectors(b *runningTx, back [][]HeldKey) {
	v := c.vectors()
	for i := range back {
		if v != nil && len(back[i]) > 0 {
			back[i] = append(back[i], noteFor(&b.loans[i], vectorsName, v))
		}
	}
}

// defersFieldExpiry reports whether a locked hash keeps its expired fields until it is unlocked.
// There are two reasons. A capture could not order their deletion against the change that the
// coordinating shard records. And the write-back may contain commands, which run at the earlier
// time of the commit, when the fields may still have existed.
func (c Captures) defersFieldExpiry(db int, key []byte) bool {
	return c.m.KeyLoans.lentEntry(db, string(key)) && (c.m.runs.Has(rules.Delegation) || c.matching(db, key) != 0)
}

// unlocking resumes the expiry of such fields when the keys in lo are unlocked. Expiry has set
// their hashes aside (parked them), and Unpark returns those to the expiry index.
func (c Captures) unlocking(lo *lockSet) {
	for _, k := range lo.keys {
		key := []byte(k.key)
		e := c.m.ks.DB(k.db).Find(hashslot.Of(key), key)
		if e != nil && e.NextFieldExpiry() != 0 && e.NextFieldExpiry() <= c.m.now {
			c.m.ks.Unpark()
		}
	}
}

// appendCaptures adds the catalog and the vectors to the last batches of a migration, which are
// sent once the slots accept no more writes. The catalog defines the captures. The receiving
// shard's copy may be outdated, and it must know them all to record the changes to its new keys.
func (o *Outgoing) appendCaptures(dst []byte) []byte {
	if !o.sealed || o.m.catalog.Version == 0 {
		return dst
	}
	return appendField(append(dst, capturesKind), append(HearCatalog(o.m.Catalog()), o.m.Captures().vectors()...))
}
