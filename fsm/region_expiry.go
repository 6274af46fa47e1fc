package fsm

import (
	"encoding/binary"

	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// In an active-active database, another region may have renewed a TTL that has just run out here.
// This file delays the deletion until no such renewal can still arrive.
//
// Where all regions write, expired keys and hash fields are first hidden and later deleted;
// converge/expiry.go has the design. The region that set the TTL queues the deletion, and carries
// it out ("settles" it) once the others' writes from before the deadline have arrived. Only a
// shard's primary knows what has arrived, so it logs that with an internal command, in the kind of
// transaction that applies other regions' writes (Arrival, region_apply.go):
//
//	#settle <slot>   the following SET has a converge.Horizon for each region to wait for

// Horizon is what a shard's primary knows about another region: up to which time its writes have
// arrived, and when it was last connected.
type Horizon = converge.Horizon

// Settle adds the deletion of what has expired in a slot and cannot be renewed by those regions.
func (a *Arrival) Settle(slot uint16, others []Horizon) {
	text := binary.AppendUvarint(nil, uint64(len(others)))
	for _, h := range others {
		text = binary.AppendUvarint(binary.AppendUvarint(text, uint64(h.Received)), uint64(h.Contact))
	}
	a.tx = append(a.tx, internalOp("#settle", slotWord(slot)), carrier(slot, 0, text))
}

// Unsettled reports whether Arrival.Settle would delete something. The primary scans its slots with
// it, and logs #settle only for those that need it.
func (r Region) Unsettled(slot uint16, others []Horizon) (is bool) {
	if s := r.State(); !s.Merges() || !s.Writes || !r.m.serves(int(slot)) {
		return false
	}
	// Region.slot would read the slot's version vector. That is not needed here, and most slots
	// have no queued deletions.
	queue := converge.Slot{Keyspace: r.m.ks, Number: slot, Now: r.m.now}
	queue.Deletable(others, func(int, []byte, converge.Deed) bool {
		is = true
		return false
	})
	return is
}

// settle runs #settle, and reports whether its horizons could be read.
func (a *arriving) settle(slot uint16, text []byte) bool {
	r := wire.Reader{Rest: text}
	others := make([]Horizon, r.Count())
	for i := range others {
		others[i] = Horizon{Received: int64(r.Number()), Contact: int64(r.Number())}
	}
	if r.Bad {
		return false
	}
	// The deletions are recorded as this region's own writes, and so are replicated.
	note := a.tidies(slot)
	a.slot(slot, a).Deletable(others, func(db int, key []byte, d converge.Deed) bool {
		note(db, key, d)
		return true
	})
	return true
}

// renewableElsewhere reports whether another region's EXPIRE may be on its way for a key of this
// shard. That excludes keys that only one region writes, and those that another shard has
// transferred here for a cross-shard transaction.
func (r Region) renewableElsewhere(db int, key []byte) bool {
	s := r.State()
	return s.Merges() && r.m.runs.Has(rules.DeferredExpiry) && db != keyspace.Aside &&
		s.Homes.writer(key) == Everybody && r.stamps(db, hashslot.Of(key), key)
}

// recordExpiry records that a key is about to be deleted because it has expired. If another region
// may renew it, or is responsible for deleting it, the record includes the value, and the key is
// only hidden.
func (r Region) recordExpiry(db int, key []byte) {
	m, slot := r.m, hashslot.Of(key)
	e := m.ks.DB(db).Find(slot, key)
	if e == nil {
		return
	}
	var dump []byte
	if r.renewableElsewhere(db, key) || r.stamps(db, slot, key) && !r.slot(slot, nil).Deletes(db, key) {
		dump = rdb.AppendWholeDump(nil, &e.Value)
	}
	r.record(db, key, converge.Lapse(marksHost{Region: r}.ExpireAt(db, e), dump))
}

// recordFieldExpiry records that a hash field is about to be deleted because it has expired.
func (r Region) recordFieldExpiry(db int, key []byte, h *keyspace.Hash, field []byte) {
	var scratch listpack.Scratch
	value, _ := h.Get(field, &scratch)
	r.record(db, key, converge.FieldLapse(h.ExpireAt(field), field, value))
}
