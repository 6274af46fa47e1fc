package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Regions replicate their writes as deltas, each with one log entry's changes to one hash slot. A
// transaction can produce several, and clients of the receiving region must see all or none.
//
// This file applies bundles. A bundle holds deltas from another region that must become visible
// atomically in several shards. It runs as a cross-shard transaction (package node/lending) that
// begins with
//
//	#bundle <epoch>
//
// A SET for each slot carries its deltas, and a DEL names each key that they write, so that the key
// is locked. Neither is executed as a command.
//
// The coordinating shard, which runs the transaction, applies the deltas of its own slots. Each
// other shard (a participant) gets its deltas in its write-back, the message with the transaction's
// changes, and applies them in the entry that releases its locks. No client can thus read a partial
// result, even if a node fails. Merging everything at the coordinating shard would require
// transferring the CRDT metadata and version vectors of whole slots.
//
// The epoch counts the changes of the region membership, and a bundle is valid only in its own.
// Shards adopt a new membership at different times, so only the coordinating shard checks the
// epoch, as it does for a client's transaction. A change of roles waits for the write-backs
// (Regions.compare). Before rules.WholeBundles, each shard checks the epoch for its own part.

const bundleName = "bundle"

// Bundle returns the operation that applies deltas atomically, if the region is at the given
// membership epoch. The deltas must be sorted by slot. unfit lists those that cannot be bundled
// because they do not name their keys. If there are any, op must not be used.
func Bundle(epoch uint64, all []*pieces.Piece) (op Op, unfit []*pieces.Piece) {
	tx := []Op{internalOp("#bundle", strconv.FormatUint(epoch, 10))}
	for len(all) > 0 {
		slot, text := all[0].Slot, []byte(nil)
		for ; len(all) > 0 && all[0].Slot == slot; all = all[1:] {
			if text = all[0].Append(text); !eachKeyOf(all[0], func(db int, key []byte) {
				tx = append(tx, Op{Cmd: writeNamed("DEL"), Args: [][]byte{wordDel, key}, DB: db, Slot: -1, NoTouch: true})
			}) {
				unfit = append(unfit, all[0])
			}
		}
		tx = append(tx, Op{Cmd: writeNamed("SET"), Args: [][]byte{wordSet, metadataKey(nil, slot, bundleName), text}, DB: keyspace.Aside, Slot: -1})
	}
	return Op{Tx: tx, Slot: -1}, unfit
}

// Bundles reports whether the operation is a result of Bundle.
func (o *Op) Bundles() bool {
	return len(o.Tx) > 0 && o.Tx[0].Cmd != nil && o.Tx[0].Cmd.Name == "#BUNDLE"
}

// eachKeyOf calls visit for the keys that a delta writes, and reports whether it names them all.
func eachKeyOf(p *pieces.Piece, visit func(db int, key []byte)) bool {
	if len(p.Seen) > 0 { // An active-active delta has CRDT records instead of commands.
		body, ok := parseBody(p.Slot, p.Body, p.Stamp)
		return ok && body.EachKey(visit)
	}
	commands, err := appendBody(nil, p.Slot, p.Body)
	if err != nil || slices.ContainsFunc(commands, func(op Op) bool { return op.Internal() }) {
		return false
	}
	(&Op{Tx: commands}).Uses(func(db int, key []byte, _ Use) { visit(db, key) })
	return true
}

// bundle runs a #bundle transaction at the coordinating shard.
func (r Region) bundle(tx []Op, reply *resp.Writer, seed *Rand) {
	m, epoch := r.m, tx[0].Args[1]
	if m.runs.Has(rules.WholeBundles) {
		if !r.State().Has() || string(epoch) != strconv.FormatUint(r.State().Epoch, 10) {
			reply.Error(errMembershipChanged)
			return
		}
		epoch = r.committedMark()
	}
	var own [][]byte
	for i := range tx {
		op := &tx[i]
		if op.DB != keyspace.Aside || op.Cmd != writeNamed("SET") {
			continue
		}
		name, text := op.Args[1], append(wire.AppendBytes(nil, epoch), op.Args[2]...)
		if !m.KeyLoans.step.has(op.DB, name) {
			own = append(own, text)
			continue
		}
		// The slot is a participant's. Changing its hidden key puts the deltas into the write-back,
		// from which the participant passes them to applyBundled.
		m.ks.Set(op.DB, hashslot.Of(name), name, keyspace.NewRawString(text), false)
		m.ks.Settle()
		m.KeyLoans.step.note(op.DB, name)
	}
	r.applyBundled(own, seed)
	reply.Int(int64(len(own)))
}

// committedMark replaces the epoch in a committed bundle, so that a participant at another epoch
// still applies its part. It changes only if the deltas lose their meaning, because the region has
// joined anew or has become active-active.
func (r Region) committedMark() []byte {
	return fmt.Appendf(nil, "%d/%t", r.State().Since, r.State().Merges())
}

// applyBundled applies texts, each of which holds an epoch or committedMark, and the deltas of one
// slot. It reports no result, because the sender checks the version vectors.
func (r Region) applyBundled(texts [][]byte, seed *Rand) {
	if len(texts) == 0 || !r.State().Has() {
		return
	}
	in, committed := NewArrival(r.State().Epoch, 0, 0), r.committedMark()
	for _, text := range texts {
		rest := wire.Reader{Rest: text}
		epoch := rest.Bytes()
		if !bytes.Equal(epoch, committed) && !bytes.Equal(epoch, in.tx[0].Args[1]) {
			return
		}
		var all []*pieces.Piece
		for len(rest.Rest) > 0 && !rest.Bad {
			p := pieces.ReadPiece(&rest)
			all = append(all, &p)
		}
		if rest.Bad || in.Pieces(all, r.State().Merges()) != nil {
			return
		}
	}
	r.arrive(in.tx, &resp.Writer{Proto: 2}, seed)
}
