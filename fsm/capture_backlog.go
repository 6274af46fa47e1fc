package fsm

import "github.com/quorate/quorate/internal/knob"

// This file supports backpressure for change captures (CHANGES CREATE), which report changed keys
// in a stream. A shard keeps its changes in an outbox until the stream's shard has stored them, and
// refuses writes to captured keys once this backlog is full. The primary uses the estimates here to
// slow writers down before that happens (store/backlog.go).

// Backlog describes an outbox to the primary, which delays writes before the state machine would
// refuse them. It is valid while the caller holds the shard's lock.
type Backlog struct {
	c  Captures
	sc *shardCapture
}

// Backlogs returns the backlog of each active capture. It omits an empty outbox whose stream is in
// this shard, because the state machine delivers that itself.
func (c Captures) Backlogs() (all []Backlog) {
	for _, sc := range c.all {
		if sc.Active && c.Records() && (!sc.outbox.Idle() || !(captureStreams{c}).writable(sc.Capture, sc.slot)) {
			all = append(all, Backlog{c, sc})
		}
	}
	return all
}

// ID returns the ID of the capture.
func (b Backlog) ID() uint64 { return b.sc.ID }

// Bytes returns the size of the backlog.
func (b Backlog) Bytes() int { return b.sc.outbox.Bytes() }

// Free returns by how many bytes the backlog can grow before writes are refused.
func (b Backlog) Free() int64 { return int64(knob.CaptureBacklog.Of(MaxBacklog) - b.Bytes()) }

// High reports whether the backlog is more than half full. When an operation crosses this
// threshold, every replica leaves the rest of the entry unapplied, so that the primary can delay
// those writes (rules.BacklogStops). The threshold must therefore be the same in all releases.
func (b Backlog) High() bool { return int64(b.Bytes()) > b.Free() }

// changeOverhead is a generous estimate for the size of a change without its key and value.
const changeOverhead = 128

// Growth estimates how many bytes the operations add at most. It assumes that a script writes one
// captured key that it does not declare. declared reports whether the operations name a captured
// key that they write.
func (b Backlog) Growth(ops []Op) (n int64, declared bool) {
	perKey := b.sc.Values + changeOverhead
	for i := range ops {
		op := &ops[i]
		switch {
		case len(op.Tx) > 0 && op.Tx[0].Internal() && op.Tx[0].Cmd != publishCommand: // A migration or a key lock, for example.
		case op.Tx != nil:
			more, named := b.Growth(op.Tx)
			n, declared = n+more, declared || named
		case op.Cmd != nil && op.runsScript():
			n += perKey
		}
	}
	b.c.eachWritten(b.sc, ops, func(key []byte) { n, declared = n+int64(len(key))+perKey, true })
	return n, declared
}
