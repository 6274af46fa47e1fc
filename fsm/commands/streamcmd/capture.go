package streamcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/keyspace"
)

// A change capture (CHANGES CREATE) is a stream that the server fills with the changes to selected
// keys. This file keeps XREAD and XREADGROUP from skipping trimmed changes silently. A reset is an
// entry that tells the client to read the keys again.
//
// Readers of a change capture get a reset in place of entries that they have missed. Such a stream
// loses entries only at its start, and its MaxDeletedID is the last one that was trimmed.

const errCaptureTrim = "ERR XTRIM with ACKED or DELREF would hide a gap from the readers of a capture: trim without these options"

// captureGap reports whether a reader that continues after an ID would miss changes. It must then
// continue after MaxDeletedID. s may be nil, or an ordinary stream.
func captureGap(c *call.ReadCall, key []byte, s *keyspace.Stream, after keyspace.StreamID) (capture.Reason, bool) {
	switch {
	case s == nil || after == s.LastID() || after == s.MaxDeletedID() || !c.IsCapture(key):
		return 0, false
	case after.Less(s.MaxDeletedID()):
		return capture.Trimmed, true
	case s.LastID().Less(after) && c.Lagging():
		return 0, false
	}
	return capture.UnknownID, after.Seq != 0 && !s.Has(after)
}

// resetAt returns a stream that consists of one reset.
func resetAt(c *call.ReadCall, id keyspace.StreamID, why capture.Reason) *keyspace.Stream {
	var d capture.Decoder
	s := &keyspace.Stream{}
	for _, pairs := range d.Entries(capture.ResetItem(why)) {
		s.Add(id, pairs, c.Limits())
	}
	return s
}

// holderOf returns the stream from which to read a pending entry: s, or a reset if s is a capture
// that has trimmed the entry.
func holderOf(c *call.ReadCall, key []byte, s *keyspace.Stream, id keyspace.StreamID) *keyspace.Stream {
	if !s.MaxDeletedID().Less(id) && !id.IsZero() && c.IsCapture(key) {
		return resetAt(c, id, capture.Trimmed)
	}
	return s
}

// findGap returns the reset that a reader must get first, or nil, and moves after to where the
// reader continues. A stream that was never trimmed needs none, because it starts with a reset.
func findGap(c *call.ReadCall, key []byte, s *keyspace.Stream, after *keyspace.StreamID) *keyspace.Stream {
	why, found := captureGap(c, key, s, *after)
	if !found {
		return nil
	}
	if *after = s.MaxDeletedID(); after.IsZero() {
		return nil
	}
	return resetAt(c, *after, why)
}

// replyAfterGap writes the entries of XREAD for a stream: a reset, and then the oldest entries.
func replyAfterGap(c *call.Request, reset, s *keyspace.Stream, count int64) {
	mark, n := c.Mark(), int64(1)
	replyOne(c, reset, reset.LastID())
	s.Walk(keyspace.StreamID{}, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		if n == count {
			return false
		}
		replyEntry(c, e)
		n++
		return true
	})
	c.InsertArray(mark, int(n))
}

// gap delivers a reset if a group has missed changes, and returns the number of delivered entries.
func (c delivery) gap(key []byte, s *keyspace.Stream, g *keyspace.StreamGroup, consumer *keyspace.StreamConsumer) int64 {
	before := g.LastID
	reset := findGap(&c.ReadCall, key, s, &g.LastID)
	if g.LastID != before {
		g.Read = int64(g.LastID.Seq) // A capture numbers its entries.
	}
	if reset == nil {
		return 0
	}
	reset.Walk(g.LastID, g.LastID, false, func(e *keyspace.StreamEntry) bool {
		c.deliver(key, g, consumer, e)
		return false
	})
	return 1
}
