package fsm

import (
	"encoding/binary"

	"github.com/quorate/quorate/internal/wire"
)

// A cross-shard transaction runs in one coordinating shard, after the other shards ("participants")
// have locked and transferred their keys. If another node is that shard's primary, the client's
// node forwards the commands with those keys, and gets the outcome back.
//
// This file handles the parts of a forwarded batch (forward.go) that belong to a cross-shard
// transaction. Across identifies the transaction, a Loan has the keys from one participant, and
// Borrowed combines them.

// Borrowed returns the transferred keys of a cross-shard transaction, or nil for any other batch.
func (u *Unit) Borrowed() *Borrowed {
	if len(u.Ops) == 0 {
		return nil
	}
	return u.Ops[0].Borrowed
}

// Outcome returns the outcome of a cross-shard transaction, or TxUnknown for any other batch. A
// node that runs a forwarded batch sends it back with the replies.
func (u *Unit) Outcome() Outcome {
	if b := u.Borrowed(); b != nil {
		return b.Outcome
	}
	return TxUnknown
}

// SetOutcome stores the outcome that another node has reported.
func (u *Unit) SetOutcome(o Outcome) {
	if b := u.Borrowed(); b != nil {
		b.Outcome = o
	}
}

// append encodes the transaction and its transferred keys for the coordinating shard's primary.
func (b *Borrowed) append(dst []byte) []byte {
	dst = b.Tx.Append(dst)
	dst = binary.AppendUvarint(dst, uint64(len(b.Loans)))
	for i := range b.Loans {
		dst = b.Loans[i].Append(dst)
	}
	return dst
}

func (r *forwardReader) borrowed() *Borrowed {
	b := &Borrowed{Tx: r.across()}
	for range r.Count() {
		b.Loans = append(b.Loans, r.loan())
	}
	return b
}

// Append encodes the transaction's ID, node, coordinating shard and tick, which is the logical time
// from which its timeout counts.
func (t *Across) Append(dst []byte) []byte {
	dst = wire.AppendBytes(wire.AppendBytes(dst, t.ID), t.Node)
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(t.Home)), t.Tick)
}

func (r *forwardReader) across() Across {
	return Across{ID: string(r.Bytes()), Node: string(r.Bytes()), Home: uint32(r.Number()), Tick: r.Number()}
}

// Append encodes the participant, the lock number and the keys.
func (lo *Loan) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(lo.Group)), lo.Number)
	return AppendHeldKeys(dst, lo.Keys)
}

func (r *forwardReader) loan() Loan {
	return Loan{Group: uint32(r.Number()), Number: r.Number(), Keys: r.heldKeys()}
}
