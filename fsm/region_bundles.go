package fsm

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// Pieces that belong together and are for several groups come as a transaction over these groups (package node/lending):
//
//	#bundle <epoch>    a SET for each slot has its pieces, and DEL names the keys that these write. None of them runs
//
// Its home takes the pieces of its own slots. The others go back to the lenders as the values of borrowed keys, and each takes them in the entry that ends its
// loan. So nobody reads one of the keys in between, whoever dies. To merge at the home instead, the marks and vectors of whole slots would have to be lent.

const bundleName = "bundle"

// Bundle returns the step that has this region take pieces as one, if its groups are at an epoch. They are in the order of their slots. Or it returns those that
// can't be in a bundle, as they don't name their keys.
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
		tx = append(tx, Op{Cmd: writeNamed("SET"), Args: [][]byte{wordSet, asideName(nil, slot, bundleName), text}, DB: keyspace.Aside, Slot: -1})
	}
	return Op{Tx: tx, Slot: -1}, unfit
}

// Bundles reports whether the step is such.
func (o *Op) Bundles() bool {
	return len(o.Tx) > 0 && o.Tx[0].Cmd != nil && o.Tx[0].Cmd.Name == "#BUNDLE"
}

// eachKeyOf calls visit for the keys that a piece writes, and reports whether it names them all.
func eachKeyOf(p *pieces.Piece, visit func(db int, key []byte)) bool {
	if len(p.Seen) > 0 {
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

// bundle runs such a transaction.
func (r Region) bundle(tx []Op, reply *resp.Writer, seed *Rand) {
	m, epoch := r.m, tx[0].Args[1]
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
		m.ks.Set(op.DB, hashslot.Of(name), name, keyspace.NewRawString(text), false)
		m.ks.Settle()
		m.KeyLoans.step.note(op.DB, name)
	}
	r.takeBundled(own, seed)
	reply.Int(int64(len(own)))
}

// takeBundled takes the pieces of slots, which have their epoch in front. Who has sent them sees by the vectors which were taken.
func (r Region) takeBundled(texts [][]byte, seed *Rand) {
	if len(texts) == 0 || !r.State().Has() {
		return
	}
	in := NewArrival(r.State().Epoch, 0, 0)
	for _, text := range texts {
		rest := wire.Reader{Rest: text}
		if !bytes.Equal(rest.Bytes(), in.tx[0].Args[1]) && !planted.On(planted.LatePieceTaken) {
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
