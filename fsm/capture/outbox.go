package capture

import (
	"slices"

	"github.com/quorate/quorate/internal/wire"
)

// This file is the sending side of a change capture (CHANGES CREATE), a stream that reports changed
// keys. The stream may be in another shard, so each shard queues the changes of an operation as a
// numbered item in its replicated state, until the stream's Position covers it. When keys pass
// between shards, the receiver "hears" of the sender's undelivered items. Its own later items wait
// for those, which keeps the changes of each key in order.

// Outbox holds the items of one capture that a shard has recorded, until they are delivered.
type Outbox struct {
	Batch
	bytes int

	heard Vector // Items of other shards that may be undelivered.
	fresh bool   // heard has advanced since the last item.
}

// NewOutbox returns an empty outbox.
func NewOutbox(epoch Epoch, source uint64) Outbox {
	return Outbox{Batch: Batch{Epoch: epoch, Base: Cursor{Source: source}}}
}

// Bytes returns the size of the items.
func (o *Outbox) Bytes() int { return o.bytes }

// Idle reports whether Vector is empty.
func (o *Outbox) Idle() bool { return len(o.Items)+len(o.heard) == 0 }

// Add records an operation. The outbox takes ownership of changes.
func (o *Outbox) Add(sum uint64, changes []byte) {
	it := Item{Sum: sum, Changes: changes}
	if o.fresh {
		it.After, o.fresh = o.heard, false
	}
	o.Items, o.bytes = append(o.Items, it), o.bytes+it.Size()
}

// Vector returns the latest items that the shard knows of and that may be undelivered.
func (o *Outbox) Vector() Vector {
	if len(o.Items) == 0 {
		return o.heard
	}
	return o.heard.Max(Vector{{Source: o.Base.Source, Number: o.Last().Number}})
}

// Hear makes subsequent items wait for those of v. It returns false if v shows that this outbox
// has lost items.
func (o *Outbox) Hear(v Vector) bool {
	if v = v.beyond(Vector{o.Last()}); v.Of(o.Base.Source).Number > 0 {
		return false
	}
	if !o.heard.Covers(v) {
		o.heard, o.fresh = o.heard.Max(v), true
	}
	return true
}

// Drop removes what has been delivered. It returns false if this outbox has lost delivered items.
func (o *Outbox) Drop(delivered Vector) bool {
	o.heard = o.heard.beyond(delivered)
	c := delivered.Of(o.Base.Source)
	n, found := o.offset(c)
	if !found {
		return c.Number < o.Base.Number
	}
	for i := range o.Items[:n] {
		o.bytes -= o.Items[i].Size()
	}
	clear(o.Items[:n])
	const reused = 4096 // The largest capacity that an empty outbox keeps.
	switch o.Base = c; {
	case n < len(o.Items):
		o.Items = o.Items[n:]
	case cap(o.Items) <= reused:
		o.Items = o.Items[:0]
	default:
		o.Items = nil
	}
	return true
}

// Unsent returns a copy of about maxBytes of the items that p does not cover. It also reports
// whether the outbox has anything to learn from p.
func (o *Outbox) Unsent(p *Position, maxBytes int) (b Batch, outdated bool) {
	from, outdated := 0, p.Epoch > o.Epoch
	if p.Epoch == o.Epoch {
		c := p.Cursors.Of(o.Base.Source)
		if n, found := o.offset(c); found {
			from = n
		}
		outdated = c.Number >= o.Base.Number && c != o.Base || slices.ContainsFunc(o.heard, p.Cursors.includes)
	}
	to := from
	for ; to < len(o.Items) && maxBytes > 0; to++ {
		maxBytes -= o.Items[to].Size()
	}
	return Batch{o.Epoch, o.cursor(from), slices.Clone(o.Items[from:to])}, outdated
}

// Append encodes the outbox.
func (o *Outbox) Append(dst []byte) []byte {
	return wire.AppendBool(o.heard.Append(o.Batch.Append(dst)), o.fresh)
}

// ReadOutbox decodes the result of Append. The items refer to the bytes of r.
func ReadOutbox(r *wire.Reader) Outbox {
	o := Outbox{Batch: ReadBatch(r), heard: ReadVector(r), fresh: r.Bool()}
	for i := range o.Items {
		o.bytes += o.Items[i].Size()
	}
	return o
}
