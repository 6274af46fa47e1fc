package capture

import "github.com/quorate/quorate/internal/wire"

// This file defines the form in which captured changes travel between shards. A change capture
// (CHANGES CREATE) reports changed keys in a stream, which one shard stores. Every shard queues its
// changes as numbered items in an Outbox, and sends them to that shard in batches.

// Item holds the changes of one operation. It never changes once it is in an outbox.
type Item struct {
	// Sum is a digest of the shard's history. It reveals a number that was used again after a loss.
	Sum uint64
	// After lists the items that must be delivered first, unless the previous item has them all.
	After Vector
	// Changes holds the number of changes, and then each Change.
	Changes []byte
}

// Size estimates the item's memory in bytes.
func (it *Item) Size() int { return 56 + 24*len(it.After) + len(it.Changes) }

// Batch is a run of consecutive items from one outbox.
type Batch struct {
	Epoch Epoch
	Base  Cursor // The item before the first. It is known to have been delivered.
	Items []Item
}

// Last returns the cursor of the last item, or Base if there is none.
func (b *Batch) Last() Cursor { return b.cursor(len(b.Items)) }

// cursor returns the cursor after the first n items.
func (b *Batch) cursor(n int) Cursor {
	if n == 0 {
		return b.Base
	}
	return Cursor{b.Base.Source, b.Base.Number + uint64(n), b.Items[n-1].Sum}
}

// offset returns the number of items up to c, or false if c is neither Base nor one of the items.
func (b *Batch) offset(c Cursor) (int, bool) {
	if c.Number < b.Base.Number || c.Number-b.Base.Number > uint64(len(b.Items)) {
		return 0, false
	}
	n := int(c.Number - b.Base.Number)
	return n, b.cursor(n) == c
}

// Append encodes the batch.
func (b *Batch) Append(dst []byte) []byte {
	dst = b.Base.append(wire.AppendNumbers(dst, uint64(b.Epoch)))
	dst = wire.AppendNumbers(dst, uint64(len(b.Items)))
	for i := range b.Items {
		it := &b.Items[i]
		dst = wire.AppendBytes(it.After.Append(wire.AppendNumbers(dst, it.Sum)), it.Changes)
	}
	return dst
}

// ReadBatch decodes the result of Append. The items refer to the bytes of r.
func ReadBatch(r *wire.Reader) Batch {
	b := Batch{Epoch: Epoch(r.Number()), Base: readCursor(r)}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		b.Items = append(b.Items, Item{Sum: r.Number(), After: ReadVector(r), Changes: r.Bytes()})
	}
	return b
}
