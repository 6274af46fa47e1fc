package coordination

import (
	"fmt"
	"math/bits"
)

// This file has the state of the capture model, and records writes. There are three shards and
// three slots: two with a captured key each, and one with the stream.

const (
	shards     = 3
	streamSlot = 2
	allSlots   = 0b111
	bothKeys   = 0b11
	maxOps     = 3
)

// opSet has a bit for each operation. A key's value is the operation that last wrote it.
type opSet uint8

func (o opSet) index() int { return bits.TrailingZeros8(uint8(o)) }

// vector has an item number for each shard.
type vector [shards]uint8

func (v *vector) merge(other vector) {
	for i := range v {
		v[i] = max(v[i], other[i])
	}
}

// stamp is what a message between shards carries for a capture.
type stamp struct {
	epoch uint8
	known vector
}

type item struct {
	op    opSet
	keys  uint8 // A bit for each changed key.
	after vector
}

// captureShard is a shard's replicated state. Its outbox is items[dropped:last].
type captureShard struct {
	stamp
	items         [maxOps]item
	dropped, last uint8
	removed       bool
}

// opSpec describes a committed operation. The protocol never reads it.
type opSpec struct {
	follows     opSet // The operations whose writes it read or overwrote.
	keys, epoch uint8
}

type captureState struct {
	shards  [shards]captureShard
	owners  [3]uint8 // The shard of each slot.
	values  [2]opSet
	stream  stream
	catalog uint8 // The epoch in the catalog's master.
	fetch   slowFetch
	tx      captureTx
	move    captureMove
	loss    logLoss
	reader  reader

	ops       [maxOps]opSpec
	committed uint8
}

type captureCase struct {
	owners       [3]uint8
	ops          uint8 // The number of operations, including transactions.
	transactions bool
	streamLock   bool
	slowFetch    bool
	moves        []slotMove
	head         bool // A reader may call HEAD at any time, and not only after a reset.
	epochCause   epochCause
	loser        uint8 // The shard that loses log entries.
}

type captureModel struct {
	model[captureState]
	captureCase
}

func (c captureCase) build(r rules) *model[captureState] {
	m := &captureModel{captureCase: c}
	m.rules, m.quiescent = r, m.checkDelivered
	m.start.owners = c.owners
	for key := range uint8(2) {
		m.event(fmt.Sprint("write key ", key), func(s *captureState) {
			if s.committed < c.ops && s.served(key) && !s.tx.locks(key) {
				s.values[key] = s.commit(s.owners[key], 1<<key, s.values[key])
				s.record(s.owners[key], s.values[key], 1<<key)
			}
		})
	}
	m.addDelivery()
	m.addTransactions()
	m.addMigration()
	m.addEpochs()
	m.addReader()
	return &m.model
}

// forShards adds a transition for each shard that exists, using m.step or m.event.
func forShards(add func(string, func(*captureState)), name string, f func(*captureState, uint8)) {
	for i := range uint8(shards) {
		add(fmt.Sprint(name, " ", i), func(s *captureState) {
			if !s.shards[i].removed {
				f(s, i)
			}
		})
	}
}

// commit adds an operation to the specification.
func (s *captureState) commit(shard, keys uint8, follows opSet) opSet {
	s.ops[s.committed] = opSpec{follows, keys, s.shards[shard].epoch}
	s.committed++
	return 1 << (s.committed - 1)
}

// record appends an item to a shard's outbox.
func (s *captureState) record(shard uint8, op opSet, keys uint8) {
	h := &s.shards[shard]
	h.items[h.last] = item{op, keys, h.known}
	h.last++
	h.known[shard] = h.last
}

// streamHas reports whether each of the first n operations is in the stream or covered by a reset.
func (s *captureState) streamHas(n uint8) bool {
	for i, op := range s.ops[:n] {
		if op.epoch >= s.stream.epoch && s.stream.ops&(1<<i) == 0 {
			return false
		}
	}
	return true
}

func (m *captureModel) checkDelivered(s *captureState) {
	for _, h := range s.shards {
		m.require("progress", h.dropped == h.last)
	}
	m.require("progress", s.reader.phase != underWay)
	m.require("C1", s.lostWrites() || s.streamHas(s.committed))
	m.require("mirror", s.reader.mirror == s.values)
}
