package resp

import "github.com/quorate/quorate/internal/knob"

// This file keeps large replies from exhausting the server's memory. A Writer buffers a client's
// replies and charges them to a Meter, and a reply that does not fit is replaced with an error. If
// part of a request runs separately, for example in another shard, it writes to a derived Writer
// that shares the same Meter.

// A Meter limits the memory of one client's replies. It is safe for concurrent use.
type Meter interface {
	// Take charges a reply of n bytes, or returns false if the reply must be dropped.
	Take(n int) bool
}

const (
	// unmetered is the length up to which a Writer charges nothing.
	unmetered = 64 << 10
	// shortReply is the length up to which replacing a reply with an error would gain little.
	shortReply = 256
)

// Derive returns an empty Writer for the same client. Its Raw never refuses, because the layers that
// join replies could not report that.
func (w *Writer) Derive() *Writer {
	return &Writer{Proto: w.Proto, TLS: w.TLS, Meter: w.Meter, Room: w.Room, derived: true}
}

// Append adds the replies of a derived Writer.
func (w *Writer) Append(part *Writer) {
	w.Errors += part.Errors
	w.Raw(part.Buf)
}

// Relay adds one encoded reply, and counts it if it is an error.
func (w *Writer) Relay(reply []byte) {
	if len(reply) > 0 && reply[0] == '-' {
		w.Errors++
	}
	w.Raw(reply)
}

// Rewind withdraws the reply that starts at mark, and restores the count of errors. If that reply had
// run out of room, the Writer accepts another in its place.
func (w *Writer) Rewind(mark, errors int) {
	w.Buf, w.Errors = w.Buf[:min(mark, len(w.Buf))], errors
	if w.Full {
		w.Full, w.Discard = false, false
	}
}

// Overflows charges the reply that begins at mark, and reports whether there is no memory for it.
// The caller must then replace it with Refuse. The Meter never refuses an error.
func (w *Writer) Overflows(mark int) bool {
	return w.Full || len(w.Buf) > knob.Unmetered.Of(unmetered) && w.exceedsMeter(mark)
}

func (w *Writer) exceedsMeter(mark int) bool {
	n := len(w.Buf) - mark
	return w.Meter != nil && n > shortReply && w.Buf[mark] != '-' && !w.Meter.Take(n)
}
