package capture

import "github.com/quorate/quorate/internal/wire"

// This file is the receiving side of a change capture (CHANGES CREATE), a stream that reports
// changed keys. Every shard sends batches of numbered items, each with the changes of one
// operation, from its queue (Outbox). The stream's shard keeps a cursor for each outbox, so that it
// can skip duplicates, hold an item back until those that it depends on have arrived, and detect
// losses. After a loss, the numbering starts again in a new epoch, and a reset entry warns readers.

// Position says which items a stream has received.
type Position struct {
	Epoch   Epoch
	Resets  uint64 // The number of resets in all epochs. It is zero until the stream starts.
	Cursors Vector
}

// Conflicts reports whether a batch shows that the stream or the sender has lost items.
func (p *Position) Conflicts(b *Batch) bool {
	c := p.Cursors.Of(b.Base.Source)
	_, found := b.offset(c)
	return b.Epoch == p.Epoch && !found && c.Number <= b.Last().Number
}

// Finished reports whether the stream needs nothing more from a batch.
func (p *Position) Finished(b *Batch) bool {
	return p.Epoch > b.Epoch || p.Epoch == b.Epoch && p.Cursors.includes(b.Last()) && !p.Conflicts(b)
}

// Advance passes each item that can be delivered to deliver, in order, and moves the cursors. It
// stops after an item for which deliver returns false.
func (p *Position) Advance(batches []Batch, deliver func(*Item) bool) {
	for progress := true; progress; {
		progress = false
		for i := range batches {
			b := &batches[i]
			n, found := b.offset(p.Cursors.Of(b.Base.Source))
			for ; found && b.Epoch == p.Epoch && n < len(b.Items) && p.Cursors.Covers(b.Items[n].After); n++ {
				if p.Cursors.set(b.cursor(n + 1)); !deliver(&b.Items[n]) {
					return
				}
				progress = len(batches) > 1
			}
		}
	}
}

// Select returns the parts of batches that are worth logging: those that can be delivered, up to
// about maxBytes, and those that begin an epoch. own is the outbox of the stream's shard.
func (p Position) Select(batches []Batch, own Batch, maxBytes int) (parts []Batch) {
	next := Position{Epoch: p.Epoch, Cursors: p.Cursors.Max(nil)}
	next.Advance(append([]Batch{own}, batches...), func(it *Item) bool {
		maxBytes -= it.Size()
		return maxBytes > 0
	})
	for _, b := range batches {
		if b.Epoch > p.Epoch || p.Conflicts(&b) {
			return []Batch{b}
		}
		from, found := b.offset(p.Cursors.Of(b.Base.Source))
		if to, _ := b.offset(next.Cursors.Of(b.Base.Source)); found && to > from {
			parts = append(parts, Batch{b.Epoch, b.cursor(from), b.Items[from:to]})
		}
	}
	return parts
}

// Append encodes the position.
func (p *Position) Append(dst []byte) []byte {
	return p.Cursors.Append(wire.AppendNumbers(dst, uint64(p.Epoch), p.Resets))
}

// ReadPosition decodes the result of Append.
func ReadPosition(r *wire.Reader) Position {
	return Position{Epoch(r.Number()), r.Number(), ReadVector(r)}
}
