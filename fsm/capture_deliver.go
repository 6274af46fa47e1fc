package fsm

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file writes the stream of a change capture (CHANGES CREATE), from which clients read the
// changes to keys. Every shard queues the changes of each operation as a numbered item in its
// outbox, and sends batches of items to the stream's shard. That shard stores its position in each
// outbox in a hidden key, so that it appends each item once. If items may have been lost, it begins
// a new epoch with a reset entry, which tells readers that changes may be missing. See package
// capture.

// deliver appends to a stream what it can take of the shard's outbox and of other shards' batches.
// It skips the items that the stream already has. An item that must follow one which has not
// arrived yet stays in its outbox. deliver does nothing unless this shard may write the stream.
func (s captureStreams) deliver(sc *shardCapture, batches []capture.Batch) {
	if !s.writable(sc.Capture, sc.slot) {
		return
	}
	e := s.entry(sc)
	if e == nil {
		s.create(sc)
		e = s.entry(sc)
	}
	if e == nil || !sc.Active {
		return
	}
	w := streamWriter{Captures: s.Captures, sc: sc, entry: e, position: s.position(sc)}
	p := &w.position
	// Move the shard's own outbox to the latest epoch of the position and the batches. Below, the
	// stream follows the outbox.
	s.acknowledge(sc, p)
	for i := range batches {
		s.enter(sc, batches[i].Epoch)
	}
	// A batch that does not fit the position shows that the stream or the sender has lost items.
	conflicts := func(b capture.Batch) bool { return p.Conflicts(&b) }
	if p.Epoch == sc.outbox.Epoch && (conflicts(sc.outbox.Batch) || slices.ContainsFunc(batches, conflicts)) {
		s.restart(sc, capture.Recovery)
	}
	// A stream without resets is new. Its first entry is a reset too.
	if p.Epoch < sc.outbox.Epoch || p.Resets == 0 {
		w.beginEpoch(sc.outbox.Epoch)
	}
	p.Advance(append(batches, sc.outbox.Batch), w.write)
	sc.outbox.Drop(p.Cursors)
	w.close()
}

// streamWriter appends entries to the stream of a capture.
type streamWriter struct {
	Captures
	sc       *shardCapture
	entry    *keyspace.Entry
	position capture.Position

	stream     *keyspace.Stream // Nil until the first entry.
	ms         uint64           // The lowest time for the next ID.
	keep       int64            // The size to which the stream is trimmed.
	written    int64
	afterReset bool // The last entry is a reset that no reader has seen yet.
}

func (w *streamWriter) beginEpoch(epoch capture.Epoch) {
	w.position.Epoch, w.position.Cursors = epoch, nil
	// Start above the IDs of entries that may have been lost, and above those of deleted streams in
	// this slot (see retireIDs), even if the clock is behind. Readers may still hold such IDs.
	w.ms = max(w.entry.Stream().LastID().MS+1, captureStreams{w.Captures}.unusedTime(w.sc.slot))
	w.write(&capture.Item{Changes: capture.ResetItem(epoch.Reason())})
}

var wordXadd = []byte("XADD")

// write appends the entries of an item. It returns true, to continue with the next.
func (w *streamWriter) write(it *capture.Item) bool {
	m, sc := w.m, w.sc
	if w.stream == nil {
		m.ks.Modify(sc.DB, sc.slot, w.entry)
		w.stream = w.entry.Stream()
		w.keep = w.trimSize(sc, w.stream.EntryBytes())
	}
	for op, pairs := range w.decoder.Entries(it.Changes) {
		if op == capture.Reset && w.afterReset {
			continue
		}
		if w.afterReset = op == capture.Reset; w.afterReset {
			w.position.Resets++
			m.Stats.CaptureResets.Add(1)
		}
		last := w.stream.LastID()
		id := keyspace.StreamID{MS: max(last.MS, w.ms, uint64(m.now)), Seq: last.Seq + 1}
		w.stream.Add(id, pairs, &m.ks.Limits)
		if w.written++; m.region.state.Has() {
			// Other regions record no changes themselves. They receive the stream as commands.
			Region{m}.note(sc.DB, sc.key, append([][]byte{wordXadd, sc.key, id.Append(nil)}, pairs...)...)
		}
	}
	return true
}

// close trims the stream, stores the position and wakes the readers.
func (w *streamWriter) close() {
	m, sc := w.m, w.sc
	if w.stream == nil {
		return
	}
	if w.stream.TrimToSize(w.keep) && m.region.state.Has() {
		length := strconv.AppendInt(nil, int64(w.stream.Len()), 10)
		Region{m}.note(sc.DB, sc.key, []byte("XTRIM"), sc.key, []byte("MAXLEN"), length)
	}
	captureStreams{w.Captures}.announce('t', "xadd", sc.DB, sc.key)
	hiddenKeys{m}.set(sc.positionKey, w.position.Append(nil))
	m.ks.Settle()
	m.Stats.CaptureEntries.Add(w.written)
	w.decoder = capture.Decoder{} // Do not retain the items.
}

// StreamStatus describes the stream of a capture.
type StreamStatus struct {
	Position capture.Position
	Length   int
	LastID   keyspace.StreamID
}

// Stream returns the status of a capture's stream, or nil if the shard does not serve it. occupied
// means that it cannot be created because another key has its name.
func (c Captures) Stream(id uint64) (status *StreamStatus, occupied bool) {
	s, sc := captureStreams{c}, c.byID(id)
	if sc == nil || !c.m.serves(int(sc.slot)) {
		return nil, false
	}
	e := s.entry(sc)
	if e == nil {
		return nil, s.writable(sc.Capture, sc.slot)
	}
	return &StreamStatus{s.position(sc), e.Stream().Len(), e.Stream().LastID()}, false
}
