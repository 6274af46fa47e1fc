package fsm

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/internal/excerpt"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// In a cross-shard transaction, each participant locks its keys and sends them (a Loan) to the
// coordinating shard, and later gets a write-back with the changes. To avoid copying a large value,
// it may send only an excerpt (the elements that the commands can reach), or nothing, and get
// commands back. It cannot refuse those after the commit, so it states its refusals now, in a
// "note": metadata encoded as a hidden key. The coordinating shard then refuses on its behalf.
//
// This file has a participant's choice of what it sends for each locked key. The choice is in no entry
// of its own log. It travels as a note among the keys, so the coordinating shard logs it.
//
// A value has "links" if it names other keys that its commands may use, as a time series names the
// destinations of its compaction rules. It can stay only together with those keys
// (lending_links.go).

// LargeValue is the memory above which values should stay in their shard.
const LargeValue = 64 << 10

// sending is what a participant sends for a key.
type sending uint8

const (
	sendsValue   sending = iota // Or a dummy, if no command needs it (NeededKey.NoValue).
	sendsExcerpt                // The write-back has the effects of the commands.
	sendsNothing                // The write-back has the commands.
)

// Offer is what a shard would send for one key.
type Offer struct {
	Entry *keyspace.Entry // Nil if the key is missing, or its value is not needed.
	Bytes int             // The estimated memory that the shard needs for it.

	sends   sending
	excerpt *excerpt.Plan

	stays, tied bool     // Like NeededKey.MayStay and Tied, but with regard to the value.
	links       [][]byte // The keys that its links reach, if some of them are not requested.
}

// Whole reports whether the whole value would be sent.
func (o *Offer) Whole() bool { return o.Entry != nil && o.sends == sendsValue }

// Offer returns what a cross-shard read gets for a key: its value, or possibly an excerpt if the
// commands reach only a part of it (k.Extents). Offers starts from the same choice.
func (l *KeyLoans) Offer(k *NeededKey) (o Offer) {
	if k.NoValue {
		return o
	}
	if o.Entry = l.m.ks.DB(k.DB).Find(hashslot.Of(k.Key), k.Key); o.Entry == nil {
		return o
	}
	if o.Bytes = o.Entry.MemUsage(); k.Extents == nil || l.marked(k) {
		return o
	}
	captures := l.m.Captures()
	p := excerpt.Of(&o.Entry.Value, k.Extents, captures.StreamAt(k.DB, k.Key) != nil)
	// A change capture records the whole value of a collection up to a size limit, and an excerpt
	// is not enough for that. The value is certainly above the limit if the omitted elements are,
	// which take at least three bytes each.
	unrecorded := o.Entry.Kind() == keyspace.KindStream || o.Entry.Kind() == keyspace.KindObject
	if p != nil && (unrecorded || 3*p.Omitted >= captures.valueLimit(captures.matching(k.DB, k.Key))) {
		o.sends, o.excerpt, o.Bytes = sendsExcerpt, p, o.Bytes/max(p.Copied+p.Omitted, 1)*p.Copied
	}
	return o
}

// Offers returns what a transaction gets for its keys. A value may stay here, so that nothing is
// sent, if this shard can run all commands on it after the commit (MayStay). Such values stay only
// if their total exceeds LargeValue. Keys are "tied" if they share a command or a link with another
// key, and of those, all stay or none.
func (l *KeyLoans) Offers(keys []NeededKey) []Offer {
	offers, all, size := make([]Offer, len(keys)), neededKeys{keys: keys}, 0
	for i := range keys {
		if offers[i] = l.Offer(&keys[i]); keys[i].MayStay {
			size, offers[i].stays, offers[i].tied = size+offers[i].Bytes, l.canKeep(&keys[i]), keys[i].Tied
		}
	}
	for i := range keys {
		if keys[i].Links && linksOf(offers[i].Entry, keys[i].Key) != nil && !l.tieLinked(&all, offers, i) {
			offers[i].stays = false
		}
	}
	tiedStay := !slices.ContainsFunc(offers, func(o Offer) bool { return o.tied && !o.stays })
	for i := 0; size > knob.LargeValue.Of(LargeValue) && i < len(keys); i++ {
		if o := &offers[i]; o.stays && (tiedStay || !o.tied) {
			// A value that stays needs no memory for the transfer. But a command with several keys,
			// such as COPY, may still allocate as much.
			if o.sends = sendsNothing; !keys[i].Tied {
				o.Bytes = 0
			}
		}
	}
	return offers
}

// marked reports whether a key is a lease, or is attached to one.
func (l *KeyLoans) marked(k *NeededKey) bool { return l.m.leases.index.Find(k.DB, k.Key) != nil }

// canKeep reports whether a key's value may stay here. The coordinating shard needs the values of
// leases and their attached keys, and of the keys and streams of change captures.
func (l *KeyLoans) canKeep(k *NeededKey) bool {
	captures := l.m.Captures()
	return k.MayStay && !l.marked(k) && captures.matching(k.DB, k.Key) == 0 && captures.StreamAt(k.DB, k.Key) == nil
}

// Refusals are the reasons for which a shard refuses commands.
type Refusals struct {
	Writes WriteRefusal
	Memory bool   // It refuses commands that need memory.
	Room   int64  // It refuses to reserve more than this, unless it is zero. See Machine.Reservable.
	swap   bool   // It has leases. Every shard knows the other obstacles to SWAPDB.
	staged uint64 // The ID of the only atomic restore to which it can switch, or zero.
}

// KeptKey is a locked key whose value has stayed with its participant.
type KeptKey struct {
	*HeldKey
	Bytes int // The memory of the value.

	sends sending
}

// preparedName names the note with a participant's Refusals and kept keys. It has one byte each for
// Writes, Memory and swap. The rest are uvarints: staged, Room, and for each kept key its position
// in Loan.Keys, what was sent, and its memory.
const preparedName = "prepared"

// notePrepared adds that note if the write-back may contain commands. Refusals count only if those
// may write.
//
// A transaction that locks all keys (l.all == lo), such as one with FLUSHALL or SWAPDB, always
// counts as writing. It also gets a note with the memory of each database (usedName).
func (l *KeyLoans) notePrepared(lent *Loan, lo *lockSet, offers []Offer, refusals func() Refusals) {
	var kept []byte
	writes := l.all == lo
	for i, o := range offers {
		if o.sends == sendsValue {
			continue
		}
		size := 0
		if o.Entry != nil {
			size = o.Entry.MemUsage()
		}
		kept, writes = wire.AppendNumbers(kept, uint64(i), uint64(o.sends), uint64(size)), writes || lo.keys[i].writes
	}
	var r Refusals
	if writes {
		r = refusals()
	} else if kept == nil {
		return
	}
	head := []byte{byte(r.Writes), bitIf(r.Memory, 1), bitIf(l.all == lo && l.m.Leases().servedKeys() > 0, 1)}
	head = wire.AppendNumbers(head, l.m.Staging().ready(), uint64(r.Room))
	if l.all == lo {
		lent.Keys = append(lent.Keys, noteFor(lent, usedName, l.appendUsed(nil)))
	}
	lent.Keys = append(lent.Keys, noteFor(lent, preparedName, append(head, kept...)))
}

// Prepared returns the keys whose values the participant has kept, and what it refuses.
func (lo *Loan) Prepared() (kept []KeptKey, refusals Refusals) {
	for _, text := range notesIn(lo.Keys, preparedName) {
		r := wire.Reader{Rest: text}
		if refusals = (Refusals{Writes: WriteRefusal(r.Byte()), Memory: r.Bool(), swap: r.Bool(), staged: r.Number(), Room: int64(r.Number())}); refusals.Writes > FewReplicas {
			// The other reasons apply to the whole server, so the coordinating shard has them too.
			refusals.Writes = NoRefusal
		}
		for len(r.Rest) > 0 {
			if i, sends, size := r.Number(), r.Number(), r.Number(); i < uint64(len(lo.Keys)) {
				kept = append(kept, KeptKey{&lo.Keys[i], int(size), sending(sends)})
			}
		}
	}
	return kept, refusals
}

// hearPrepared reads the participants' notes at the coordinating shard. It returns false if that shard
// has a capture of which a participant did not know yet, or if a kept value links to a key that is not
// locked.
func (l *KeyLoans) hearPrepared(b *runningTx, loans []Loan) bool {
	for i := range loans {
		kept, r := loans[i].Prepared()
		if kept != nil && loans[i].MissingLinks(false) != nil {
			return false
		}
		b.refusals = Refusals{Writes: cmp.Or(b.refusals.Writes, r.Writes), Memory: b.refusals.Memory || r.Memory, swap: b.refusals.swap || r.swap}
		for _, k := range kept {
			if k.sends == sendsNothing && l.m.Captures().matching(k.DB, k.Key) != 0 {
				return false
			}
			b.keys[watchedKey{k.DB, string(k.Key)}].sent, b.hasKept = k.sends, true
		}
	}
	return true
}

// adopt makes the coordinating shard refuse what the participants refuse, until restore is called.
// A command thus fails before the commit if its participant could not accept it.
func (m *Machine) adopt(r Refusals) (restore func()) {
	writes, deny := m.writeRefusal, m.deny
	if m.writeRefusal = cmp.Or(writes, r.Writes); r.Memory {
		m.deny = 1
	}
	return func() { m.writeRefusal, m.deny = writes, deny }
}

// sent returns what a key's participant has sent. b may be nil, and the key may be the shard's own.
func (b *runningTx) sent(db int, key []byte) sending {
	if b != nil && b.hasKept {
		if k := b.keys[watchedKey{db, string(key)}]; k != nil {
			return k.sent
		}
	}
	return sendsValue
}
