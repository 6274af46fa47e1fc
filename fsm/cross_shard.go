package fsm

import (
	"fmt"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file defines the data that shards exchange for a cross-shard transaction. Such a transaction
// runs as one entry in the log of the coordinating shard ("home" in names). The other shards are
// participants ("lenders"). They lock and transfer their keys, and receive the new values in a
// write-back.
//
// Many commands, such as DEL, EXISTS and a plain SET, ignore a key's value. Their keys are locked
// as usual, but a small stand-in is transferred instead of the value (NeededKey.NoValue).
// Otherwise, deleting large keys would need memory for copies, which a full process lacks. The
// coordinating shard treats a stand-in like any value: if it stays unchanged, it is not written
// back, and the participant keeps the original.
//
// The alternative was to log only that the key exists. EXPIRE could then do without the value too,
// but every command would have to handle keys without values, and the log would need a new format.

// Across identifies a cross-shard transaction, which times out a fixed number of ticks after Tick.
type Across struct {
	ID   string // 32 random hexadecimal digits, never reused.
	Node string // The ID of the node that drives the protocol.
	Home uint32 // The coordinating shard.
	Tick uint64 // That shard's logical clock before the first key was locked.

	// These have the same meaning as in Unit, and are not logged.
	Client int64
	Held   uint64

	// WaitersBefore is not logged either. It is zero unless the transaction contains a Pipeline:
	// consecutive scripts of one client that commit in one entry. A blocked client must be served
	// before the next script runs, so a Pipeline stops once it changes an "awaited" key: one on
	// which a client blocked before this index in the receiving shard's log.
	WaitersBefore uint64
}

// NeededKey is a key that a transaction needs.
type NeededKey struct {
	DB     int
	Key    []byte
	Writes bool // The transaction may change the key. Otherwise, others may read it meanwhile.

	// NoValue means that the transaction neither reads nor keeps the current value, so a stand-in
	// suffices.
	NoValue bool

	// Touches means that the use counts as an access for LRU and LFU eviction.
	Touches bool

	// A shard normally counts a keyspace hit or miss when it sends a key for a cross-shard read
	// (KeyLoans.Look). Counted prevents that if the access is counted elsewhere, for example by an
	// earlier attempt. Releases before 0.8.0 ignore it.
	Counted bool

	// These fields avoid transferring large values. MayStay means that the key's shard could keep
	// the value, and run all commands that use it after the commit. Tied means that one of them has
	// several keys, which must then all stay or all be transferred. Extents, if set, bounds the
	// elements that the commands can reach, so that a part of the value (an "excerpt") suffices.
	// See Plan.
	MayStay, Tied bool
	Extents       []Extent

	// Links means that the transaction may use other keys that the value names, as a time series
	// names the destinations of its compaction rules (lending_links.go).
	Links bool
}

// HeldKey is a key with its value, in transit between two shards.
type HeldKey struct {
	DB       int
	Key      []byte
	Value    []byte // From rdb.AppendWholeDump or appendInParts. Nil if the key is missing.
	ExpireAt int64  // Unix ms; 0: never

	Aside *keyspace.Value // Replaces Value for a large value in a write-back. It is read-only.

	mode keyMode // See SetModes.
}

// Loan holds the keys that one participant has locked and transferred for a transaction.
type Loan struct {
	Group  uint32
	Number uint64 // The lock number: the index of the entry that locked the keys.
	Keys   []HeldKey

	Awaited []KeyHash // those of Keys on which clients are blocked; see Across.WaitersBefore
}

// Borrowed holds the transferred keys and other context with which a cross-shard transaction runs
// at the coordinating shard. See Op.Borrowed.
type Borrowed struct {
	Tx    Across
	Loans []Loan

	// Now makes the coordinating shard reject the transaction instead of waiting for its own keys.
	// The participants' keys were locked out of order, so waiting could deadlock.
	Now bool

	// Awaited lists the keys of all shards whose change stops a Pipeline.
	Awaited []KeyHash

	// Outcome is set once the batch has been answered. There are replies only with TxRan.
	Outcome Outcome

	slots     []uint16 // The slots of the coordinating shard's own keys. They are logged.
	loanSlots *SlotSet // Caches transferredSlots.

	// Transactions of several clients that need the same keys can share their locks and one entry,
	// as the operations of one batch (see Together). These fields are set in such a batch. joiners
	// counts the operations after the first, which share its keys. to and client identify the
	// operation's client.
	joiners int
	first   *Borrowed // That of the first operation, or nil in the first itself.
	to      *resp.Writer
	client  int64
	follows bool // The operation continues the Pipeline of the previous one.
}

// Outcome is the result of a transaction at the coordinating shard. A rejected transaction has
// changed nothing, and will never run under the same ID.
type Outcome uint8

// These are the outcomes. With TxOver, an earlier attempt with the same ID may have committed.
const (
	TxUnknown  Outcome = iota
	TxRan              // This attempt has committed.
	TxOver             // It was decided earlier, has timed out, or has unusable keys.
	TxUnserved         // The coordinating shard no longer serves one of its keys.
	TxChanged          // A watched key in the coordinating shard has changed.
	// TxAgain permits a retry. An earlier operation of the batch lacks keys or has stopped its
	// Pipeline, or too many write-backs are pending.
	TxAgain
)

// Debt is a pending write-back: the new values that the coordinating shard must send to the
// participant Lender.
type Debt struct {
	Tx      Across
	Lender  uint32
	Number  uint64 // See Loan.Number.
	Changed []HeldKey
}

// OpenLoan identifies a set of key locks that has not been released yet.
type OpenLoan struct {
	Tx     Across
	Number uint64
}

// dumpKey returns a key with its serialized value and expiry.
func (m *Machine) dumpKey(db int, key []byte) HeldKey {
	h := HeldKey{DB: db, Key: key}
	if e := m.ks.DB(db).Find(hashslot.Of(key), key); e != nil {
		h.Value, h.ExpireAt = rdb.AppendWholeDump(nil, &e.Value), e.ExpireAt()
	}
	return h
}

// dumpForTx is like dumpKey, but returns only what a transaction gets: the value, a stand-in, an
// excerpt or nothing. For the hidden record of a lease (a lock with a TTL), it returns a summary
// that does not depend on this shard's clock.
func (m *Machine) dumpForTx(k *NeededKey, o Offer) HeldKey {
	h := HeldKey{DB: k.DB, Key: k.Key}
	if e := m.ks.DB(k.DB).Find(hashslot.Of(k.Key), k.Key); e != nil && o.sends != sendsNothing {
		if h.ExpireAt = e.ExpireAt(); k.NoValue {
			h.Value = standIn(&e.Value)
		} else if o.sends == sendsExcerpt {
			h.Value = m.KeyLoans.payloadOf(new(o.excerpt.Build()))
		} else if h.Value = m.Leases().transferable(k); h.Value == nil {
			h.Value = m.KeyLoans.payloadOf(&e.Value)
		}
	}
	return h
}

// recordAccess updates the LRU or LFU data of a key whose value is used elsewhere, because no
// command looks it up here. now is in Unix ms.
func (m *Machine) recordAccess(k *NeededKey, now int64) {
	if !k.Touches {
		return
	}
	if e := m.ks.DB(k.DB).Find(hashslot.Of(k.Key), k.Key); e != nil {
		env := call.Env{Access: accessAt(now, m.memory.Load()), Random: *NewRand(uint64(now))}
		env.Touch(e)
	}
}

// value decodes the value of an existing key, and preserves its encoding.
func (h *HeldKey) value() (keyspace.Value, error) { return h.valueAs(nil) }

// decodeValue is like HeldKey.value. Below rules.KeepsForm, this shard's limits choose the
// encoding.
func (m *Machine) decodeValue(h *HeldKey) (keyspace.Value, error) {
	if m.runs.Has(rules.KeepsForm) {
		return h.value()
	}
	return h.valueAs(&m.ks.Limits)
}

func (h *HeldKey) valueAs(limits *keyspace.Limits) (v keyspace.Value, err error) {
	if h.InParts() {
		v, err = joinParts(h.Value)
	} else {
		v, err = rdb.ParseDump(h.Value, limits)
	}
	if err != nil {
		return v, fmt.Errorf("a key on its way between groups: %w", err)
	}
	return v, nil
}
