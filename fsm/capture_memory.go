package fsm

// This file keeps change captures from exhausting the memory of the process. With VALUES, a short
// command or an expiry copies a whole value for each capture. The primary therefore logs how much
// the streams and outboxes may grow in an entry (Header.CaptureRoom).
//
// At half of that room, expiry stops, and so does a guarded entry (wait_awaited.go). The rest follows
// in the next entry, whose room reflects the growth. Changes that still do not fit are recorded without
// their values.
//
// Refusing the writes instead would need an estimate for each, and is impossible for expiry. A
// reset would make readers rebuild their copies, although only some values are missing.

// NoCaptureRoom is the Header.CaptureRoom of a process whose memory is exhausted. Streams then
// drop their oldest entries instead of growing.
const NoCaptureRoom = 1

// changeCopies is how often a change is in memory at once: as it is encoded, in the outbox and in
// the stream.
const changeCopies = 3

// captureRoom is the limit of the running entry. The zero value has none.
type captureRoom struct {
	bytes int64
	base  int64 // Captures.used at the start of the entry.
}

// limitEntry applies a Header.CaptureRoom.
func (c Captures) limitEntry(room int64) {
	if room > 0 {
		c.m.captureRoom = captureRoom{room, c.used()}
	}
}

// used returns the size of the keys, which include the streams, and of the outboxes.
func (c Captures) used() int64 {
	bytes := c.m.ks.Used()
	for _, sc := range c.all {
		bytes += int64(sc.outbox.Bytes())
	}
	return bytes
}

// affords reports whether the entry has room for an item of that size.
func (c Captures) affords(size int) bool {
	r := c.m.captureRoom
	return r.bytes == 0 || c.used()-r.base+changeCopies*int64(size) <= r.bytes
}

// halfSpent reports whether the entry has used half of its room.
func (c Captures) halfSpent() bool {
	r := c.m.captureRoom
	return r.bytes > NoCaptureRoom && c.used()-r.base > r.bytes/2
}

// trimSize returns the size to which a stream is trimmed that had that many bytes before a delivery.
func (c Captures) trimSize(sc *shardCapture, before int64) int64 {
	const step = 1 << 20 // Without rounding up, each trim would lower the size for the next.
	if c.m.captureRoom.bytes == NoCaptureRoom {
		return min(sc.Keep, max((before+step-1)/step, 1)*step)
	}
	return sc.Keep
}

// Growth estimates how many bytes the operations add to all captures at most.
func (c Captures) Growth(ops []Op) (bytes int64) {
	for _, sc := range c.all {
		n, _ := Backlog{c, sc}.Growth(ops)
		bytes += n
	}
	return bytes
}
