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

// A transaction whose keys lie in several groups runs in the log of one of them, its home, in one piece. The others lend it their
// keys and get them back with their new values. This file has what travels between groups.
//
// Many commands don't care what a key holds: DEL, EXISTS, a SET that overwrites it. Their keys are lent as usual, but a short string stands
// in for each value (NeededKey.NoValue): else deleting two large keys would need memory for a copy of both, which a full process doesn't
// have. Home notices nothing: what it replaces or deletes it returns so, and of what it leaves alone the lender has the value. The other
// choice was a form of its own for "there is something" in the entries of home. It would have let EXPIRE do without the value, too, but each
// command would have had to expect a key without one, and old logs have none.

// Across names a transaction over several groups.
type Across struct {
	ID   string // 32 hexadecimal digits, drawn for it and never used again
	Node string // ID of the node that coordinates it
	Home uint32 // the group in whose log it runs
	Tick uint64 // of that group, from before the first loan

	// As in Unit, and no part of what is logged.
	Client int64
	Held   uint64

	// WaitersBefore is not logged either. It is zero unless the transaction contains a Pipeline, which
	// then yields to the clients that blocked before this index in the receiving shard's log.
	WaitersBefore uint64
}

// NeededKey is a key that a transaction needs.
type NeededKey struct {
	DB     int
	Key    []byte
	Writes bool // the transaction may change it; else others may read it meanwhile

	// NoValue says that the transaction neither sees nor keeps the value that the key has, so that any will do.
	NoValue bool

	// Touches says that the transaction accesses the key, as far as an eviction policy is concerned.
	Touches bool

	// Counted keeps KeyLoans.Look from counting a hit or a miss. Releases before 0.8.0 ignore it.
	Counted bool

	// MayStay means that the key's shard could run all commands that use it, and Tied that one of them
	// has several keys. Extents, if set, bounds the elements that they can reach. See Plan.
	MayStay, Tied bool
	Extents       []Extent

	// Links means that the transaction may follow the links of the value (lending_links.go).
	Links bool
}

// HeldKey is a key and its value, between two groups.
type HeldKey struct {
	DB       int
	Key      []byte
	Value    []byte // as rdb.AppendWholeDump returns it, or in parts; nil: there is no such key
	ExpireAt int64  // Unix ms; 0: never

	Aside *keyspace.Value // instead of Value: a large one that home has for the lender; nobody changes it

	mode keyMode // See SetModes.
}

// Loan is keys that a group has lent to a transaction.
type Loan struct {
	Group  uint32
	Number uint64 // index of the entry that has lent them
	Keys   []HeldKey

	Awaited []KeyHash // those of Keys on which clients are blocked; see Across.WaitersBefore
}

// Borrowed is what a transaction over several groups has with it when it runs at its home: see Op.
type Borrowed struct {
	Tx    Across
	Loans []Loan

	// Now says that home refuses it if it would have to wait for keys there: it has those of other groups out of turn, and others might wait for it.
	Now bool

	// Awaited lists the keys of all shards whose change stops a Pipeline.
	Awaited []KeyHash

	// Outcome says what became of it, once its unit is answered. There are replies only with TxRan.
	Outcome Outcome

	slots     []uint16 // of home, in which it has keys: its entry names them
	loanSlots *SlotSet // caches lentSlots

	// In a unit of several clients (Together): how many steps follow the first one, whose loans are theirs, and who has each.
	joiners int
	first   *Borrowed // nil: this is that one
	to      *resp.Writer
	client  int64
	follows bool // it continues the Pipeline of the previous step
}

// Outcome is what became of a transaction at its home. A refused one has changed nothing, and will never run.
type Outcome uint8

// The outcomes. TxOver says nothing of an earlier attempt with the same ID: that one may have run.
const (
	TxUnknown  Outcome = iota
	TxRan              // it has run now
	TxOver             // it has run before, was refused before, or its time is over
	TxUnserved         // home doesn't serve one of its keys any more
	TxChanged          // a key of home that it watches has changed
	TxAgain            // an earlier step of its unit lacks keys or has stopped its Pipeline, or write-backs are behind; it may be retried
)

// Debt is the new values of keys that a home has for a lender.
type Debt struct {
	Tx      Across
	Lender  uint32
	Number  uint64 // of the loan
	Changed []HeldKey
}

// OpenLoan is a loan whose keys aren't back.
type OpenLoan struct {
	Tx     Across
	Number uint64
}

// hold returns a key with its value as it is now.
func (m *Machine) hold(db int, key []byte) HeldKey {
	h := HeldKey{DB: db, Key: key}
	if e := m.ks.DB(db).Find(hashslot.Of(key), key); e != nil {
		h.Value, h.ExpireAt = rdb.AppendWholeDump(nil, &e.Value), e.ExpireAt()
	}
	return h
}

// holdFor is hold for a transaction.
func (m *Machine) holdFor(k *NeededKey, o Offer) HeldKey {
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

// accessedAt notes that a key is accessed for a transaction, at a time in Unix ms: with a value that goes elsewhere no command here does.
func (m *Machine) accessedAt(k *NeededKey, now int64) {
	if !k.Touches {
		return
	}
	if e := m.ks.DB(k.DB).Find(hashslot.Of(k.Key), k.Key); e != nil {
		env := call.Env{Access: accessAt(now, m.memory.Load()), Random: *NewRand(uint64(now))}
		env.Touch(e)
	}
}

// value returns the value of a key that exists, held as it was.
func (h *HeldKey) value() (keyspace.Value, error) { return h.valueAs(nil) }

// valueHere is value by the rules of the running entry.
func (m *Machine) valueHere(h *HeldKey) (keyspace.Value, error) {
	if m.runs.Has(rules.KeepsForm) {
		return h.value()
	}
	return h.valueAs(&m.ks.Limits)
}

func (h *HeldKey) valueAs(limits *keyspace.Limits) (v keyspace.Value, err error) {
	if h.InParts() {
		v, err = joined(h.Value)
	} else {
		v, err = rdb.ParseDump(h.Value, limits)
	}
	if err != nil {
		return v, fmt.Errorf("a key on its way between groups: %w", err)
	}
	return v, nil
}
