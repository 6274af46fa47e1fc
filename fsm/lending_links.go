package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// In a cross-shard transaction, a participating shard may keep a large value instead of
// transferring it, and run the commands on it after the commit ("delegation"). This file handles
// values that link to other keys, as a time series does to the destinations of its compaction
// rules.
//
// The transaction itself runs in another shard, its coordinating shard. A participant locks the
// requested keys, and answers with a Loan, which has what it sends for each key: the value, a part
// of it, or nothing if the value stays. After the commit, it receives a write-back with the new
// values and the delegated commands, which also unlocks the keys.
//
// A value with links (linked_keys.go) can stay with its participant only together with the keys that
// it links to, because a delegated command cannot request them. A participant reports those that a
// transaction has not locked, and the transaction begins again with them. They must share a slot,
// because regions expect changes only in the slots that commands name.
//
// The participant could instead lock them unasked, which saves the retry. But a node orders its
// transactions by their keys, and two that it takes for unrelated could then deadlock.

// maxLinked limits the keys that stay together. A series has at most 32 rules, and a destination
// has none of its own, so only leftover links of rules that have ended can exceed it.
const maxLinked = 64

// linksName names the note in which a participant reports missing links. A note is metadata that
// travels as an extra key of a Loan (noteFor). For each key with such links, it has the position in
// Loan.Keys, what was sent for the key (a sending) and the number of links, as uvarints, and then
// the linked keys with their lengths.
const linksName = "links"

// linker is an object that names other keys. key is its own.
type linker interface {
	LinkedKeys(key []byte) [][]byte
}

// linksOf returns the keys that an entry names. e may be nil.
func linksOf(e *keyspace.Entry, key []byte) [][]byte {
	if e != nil && e.Kind() == keyspace.KindObject {
		if o, ok := e.Object().(linker); ok {
			return o.LinkedKeys(key)
		}
	}
	return nil
}

// reachable returns the other keys to which links lead from k, directly or not. It returns nil if they
// are too many, or if one is in another slot.
func (l *KeyLoans) reachable(k *NeededKey) [][]byte {
	slot, found := hashslot.Of(k.Key), [][]byte{k.Key}
	for i := 0; i < len(found); i++ {
		for _, key := range linksOf(l.m.ks.DB(k.DB).Find(slot, found[i]), found[i]) {
			if hashslot.Of(key) != slot || len(found) > maxLinked {
				return nil
			}
			if !slices.ContainsFunc(found, func(other []byte) bool { return bytes.Equal(key, other) }) {
				found = append(found, key)
			}
		}
	}
	return found[1:]
}

// tieLinked reports whether the key at position i and those that its links reach can all stay with
// the participant. KeyLoans.Offers calls it while it decides what to send for each requested key
// (its Offer). It marks the requested ones among them as tied, so that all stay or none. If some
// are not requested, it records the links in offers[i] for noteLinks.
func (l *KeyLoans) tieLinked(all *neededKeys, offers []Offer, i int) bool {
	k := &all.keys[i]
	reached := l.reachable(k)
	stays := reached != nil
	for _, key := range reached {
		other := &NeededKey{DB: k.DB, Key: key, MayStay: true, Writes: true}
		if at := all.find(k.DB, key); at >= 0 {
			other, offers[at].tied, offers[i].tied = &all.keys[at], true, true
		} else {
			offers[i].links = reached
		}
		// A write with several keys (Tied) may be RENAME, which also changes the linked keys.
		// Unlike the other commands that do, it does not make its transaction lock all keys for
		// writing.
		stays = stays && l.canKeep(other) && (other.Writes || !k.Writes || !k.Tied)
	}
	return stays
}

// noteLinks adds the note to a participant's answer if some linked keys are not locked.
func noteLinks(lent *Loan, offers []Offer) {
	var text []byte
	for i, o := range offers {
		if o.links != nil {
			text = wire.AppendNumbers(text, uint64(i), uint64(o.sends), uint64(len(o.links)))
		}
		for _, key := range o.links {
			text = wire.AppendBytes(text, key)
		}
	}
	if text != nil {
		lent.Keys = append(lent.Keys, noteFor(lent, linksName, text))
	}
}

// Links lists the keys to which links lead from a locked key.
type Links struct {
	From NeededKey
	To   []NeededKey
}

// MissingLinks decodes the note, and returns the links that a transaction must lock before it can
// run. Those are the links of values that have stayed with the participant. If a value was sent, a
// write can request its linked keys when it needs them. A read cannot do so in a transaction that
// writes, so all links are returned if reads is set, which means that a read of the transaction may
// follow links.
func (lo *Loan) MissingLinks(reads bool) (all []Links) {
	for _, text := range notesIn(lo.Keys, linksName) {
		for r := (wire.Reader{Rest: text}); len(r.Rest) > 0; {
			from, sends := &lo.Keys[min(r.Number(), uint64(len(lo.Keys)-1))], sending(r.Number())
			links := Links{From: NeededKey{DB: from.DB, Key: from.Key}}
			for range r.Count() {
				links.To = append(links.To, NeededKey{DB: from.DB, Key: bytes.Clone(r.Bytes())})
			}
			if reads || sends == sendsNothing {
				all = append(all, links)
			}
		}
	}
	return all
}

// AppendLinked adds to the keys that a transaction will lock those linked keys that no command
// names. The client's node calls it with the links that participants have reported. The keys are
// locked for writing if one of ops may change linked keys.
func AppendLinked(keys, linked []NeededKey, ops []*Op) []NeededKey {
	if len(linked) == 0 {
		return keys
	}
	all, writes := neededKeys{keys: keys}, slices.ContainsFunc(ops, func(op *Op) bool { return op.has(mayChangeLinks) })
	for _, k := range linked {
		if all.find(k.DB, k.Key) < 0 {
			all.add(k.DB, k.Key, Use{Writes: writes, quiet: true})
			added := &all.keys[len(all.keys)-1]
			added.MayStay, added.Links = true, true
		}
	}
	return all.keys
}

// writesBack reports whether the running write-back has locked a key in a sufficient mode. This
// lets a delegated command use the linked keys of its value, although they are still locked
// (KeyLoans.here).
func (l *KeyLoans) writesBack(db int, key []byte, writes bool) bool {
	k := l.locked[watchedKey{db, string(key)}]
	return k != nil && k.set == l.returning && (k.writes || !writes)
}
