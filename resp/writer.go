// Package resp encodes RESP2 and RESP3 replies.
//
// A [Writer] appends replies to a buffer. Its methods for RESP3 types fall back to what Redis sends
// in RESP2, so one handler serves both protocols. [Len] and [Split] find the boundaries of encoded
// replies, and [Downgrade] converts a reply to RESP2. Requests are parsed in package transport, not
// here.
package resp

import (
	"slices"
	"strconv"

	"github.com/tidwall/redcon"
)

// Writer collects replies of one connection. Methods named after a RESP3 type
// fall back to what Redis sends in RESP2. Not safe for concurrent use.
type Writer struct {
	Buf   []byte
	Proto int // 2 or 3

	// TLS says that the client speaks TLS: a reply that names another server gives its port for that.
	TLS bool

	// Discard makes every method a no-op: replicas apply writes without
	// anybody to answer.
	Discard bool

	// Errors counts the calls of Error, so that nobody has to search replies
	// for errors when there are none.
	Errors int

	// Heard, if set, gets the text of each error, also of one that is discarded.
	Heard func(msg string)

	// Most, if set, is the length up to which Bulk writes strings, and all of them since From. What is longer is only counted, in
	// Missing: to find out how much memory replies need before they take it.
	Most, Missing, From int

	// Room reports whether there is memory for so many bytes in one piece; nil: there always is. When there is none
	// the reply is Full: the rest is discarded, and who runs the command puts an error in its place (Refuse).
	Room func(bytes int64) bool
	Full bool

	// Enlarge, if set, is called before a string that may not fit into Buf. It returns a copy of buf
	// with a capacity of at least need bytes, or buf itself to let it grow as usual.
	Enlarge func(buf []byte, need int) []byte

	// Attacher, if set, can send a stored string without copying it to Buf.
	Attacher Attacher

	// Meter, if set, is charged by Overflows.
	Meter Meter

	derived bool // See Derive.
}

// An Attacher sends a stored string to the client from its place in memory.
type Attacher interface {
	// Attach makes value the next reply of w, or returns false if the caller must copy it with Bulk.
	// The caller holds the lock that guards value, and pin.Allowed must be true of value.
	Attach(w *Writer, value []byte) bool
}

// asking is the size from which on a buffer asks for room to grow.
const asking = 4 << 20

// grows reports whether there is room for n bytes more.
func (w *Writer) grows(n int) bool {
	need := len(w.Buf) + n + 32
	if need > cap(w.Buf) && need < asking && w.Enlarge != nil {
		w.Buf = w.Enlarge(w.Buf, need)
	}
	if need > cap(w.Buf) && need < asking && len(w.Buf) > unmetered { // append would leave four times the garbage
		// One pipeline may have a derived buffer for each shard, so those ask earlier.
		if w.derived && need > asking/16 && w.Room != nil && !w.Room(int64(need)) {
			w.Full, w.Discard = true, true
			return false
		}
		w.Buf = append(make([]byte, 0, min(2*need, asking)), w.Buf...)
	}
	if need <= cap(w.Buf) || need < asking || w.Room == nil || w.Room(int64(need+need/4)) { // append grows by a quarter
		return true
	}
	w.Full, w.Discard = true, true
	return false
}

// drops reports whether a short element must be left out. A reply can consist of millions of them.
func (w *Writer) drops() bool { return w.Discard || len(w.Buf) >= asking-32 && !w.grows(0) }

// Refuse puts an error in the place of all since the mark, for which there is no room.
func (w *Writer) Refuse(mark int, msg string) {
	if w.Buf = w.Buf[:mark]; mark < cap(w.Buf)/2 { // Copy only if that frees more than it copies.
		w.Buf = append([]byte(nil), w.Buf...)
	}
	w.Full, w.Discard = false, false
	w.Error(msg)
}

// OK appends +OK.
func (w *Writer) OK() { w.Simple("OK") }

// Simple appends a simple string, which must not contain CR or LF.
func (w *Writer) Simple(s string) {
	if w.Discard {
		return
	}
	w.Buf = append(append(append(w.Buf, '+'), s...), '\r', '\n')
}

// Error appends an error reply; msg begins with its code ("ERR ...", "WRONGTYPE
// ..."). Line breaks in it become spaces, as in Redis.
func (w *Writer) Error(msg string) {
	if w.Heard != nil {
		w.Heard(msg)
	}
	if w.Discard {
		return
	}
	w.Errors++
	w.Buf = append(w.Buf, '-')
	for i := 0; i < len(msg); i++ {
		c := msg[i]
		if c == '\r' || c == '\n' {
			c = ' '
		}
		w.Buf = append(w.Buf, c)
	}
	w.Buf = append(w.Buf, '\r', '\n')
}

// Int appends an integer.
func (w *Writer) Int(n int64) {
	if w.drops() {
		return
	}
	w.Buf = redcon.AppendInt(w.Buf, n)
}

// Bool appends :1 or :0, which is what Redis's integer predicates send in both
// protocols.
func (w *Writer) Bool(b bool) {
	if b {
		w.Int(1)
	} else {
		w.Int(0)
	}
}

// emptyBulk is the length of an empty bulk string. Missing includes it for each omitted string, so
// that it is positive even if only empty strings were omitted.
const emptyBulk = len("$0\r\n\r\n")

// Bulk appends a bulk string.
func (w *Writer) Bulk(b []byte) {
	if w.Discard {
		return
	}
	if w.Most > 0 && max(len(b), len(w.Buf)-w.From) > w.Most {
		w.Missing += len(b) + emptyBulk
		return
	}
	if len(b) < cap(w.Buf)-len(w.Buf)-32 || w.grows(len(b)) {
		w.Buf = redcon.AppendBulk(w.Buf, b)
	}
}

// BulkString appends a bulk string.
func (w *Writer) BulkString(s string) {
	if w.Discard {
		return
	}
	if len(s) < cap(w.Buf)-len(w.Buf)-32 || w.grows(len(s)) {
		w.Buf = redcon.AppendBulkString(w.Buf, s)
	}
}

// BulkFrom is like Bulk for a string that is not stored in one piece. fill must append n bytes.
func (w *Writer) BulkFrom(n int, fill func(dst []byte) []byte) {
	switch {
	case w.Discard:
	case w.Most > 0 && max(n, len(w.Buf)-w.From) > w.Most:
		w.Missing += n + emptyBulk
	case w.grows(n):
		w.Buf = strconv.AppendInt(append(slices.Grow(w.Buf, n+32), '$'), int64(n), 10)
		w.Buf = append(fill(append(w.Buf, '\r', '\n')), '\r', '\n')
	}
}

// BulkInt appends an integer as a bulk string.
func (w *Writer) BulkInt(n int64) {
	var num [20]byte
	w.Bulk(strconv.AppendInt(num[:0], n, 10))
}

// Null appends the null reply: $-1 in RESP2, _ in RESP3.
func (w *Writer) Null() { w.null("$-1\r\n") }

// NullArray appends the null reply where RESP2 has the null array *-1.
func (w *Writer) NullArray() { w.null("*-1\r\n") }

func (w *Writer) null(resp2 string) {
	if w.drops() {
		return
	}
	if w.Proto >= 3 {
		resp2 = "_\r\n"
	}
	w.Buf = append(w.Buf, resp2...)
}

// Array appends the header of an array of n elements.
func (w *Writer) Array(n int) { w.header('*', n) }

// Map appends the header of a map of n pairs: a flat array in RESP2.
func (w *Writer) Map(n int) {
	if w.Proto >= 3 {
		w.header('%', n)
	} else {
		w.header('*', 2*n)
	}
}

// Set appends the header of a set of n elements: an array in RESP2.
func (w *Writer) Set(n int) {
	if w.Proto >= 3 {
		w.header('~', n)
	} else {
		w.header('*', n)
	}
}

// Push appends the header of an out-of-band message: an array in RESP2.
func (w *Writer) Push(n int) {
	if w.Proto >= 3 {
		w.header('>', n)
	} else {
		w.header('*', n)
	}
}

func (w *Writer) header(kind byte, n int) {
	if w.drops() {
		return
	}
	w.Buf = append(w.Buf, kind)
	w.Buf = strconv.AppendInt(w.Buf, int64(n), 10)
	w.Buf = append(w.Buf, '\r', '\n')
}

// Double appends a number whose text the caller has formatted: a double in
// RESP3, a bulk string in RESP2.
func (w *Writer) Double(text []byte) {
	if w.Discard {
		return
	}
	if w.Proto < 3 {
		w.Bulk(text)
		return
	}
	w.Buf = append(append(append(w.Buf, ','), text...), '\r', '\n')
}

// Truth appends a boolean: #t or #f in RESP3, :1 or :0 in RESP2.
func (w *Writer) Truth(b bool) {
	if w.Proto < 3 {
		w.Bool(b)
		return
	}
	if w.Discard {
		return
	}
	if b {
		w.Buf = append(w.Buf, "#t\r\n"...)
	} else {
		w.Buf = append(w.Buf, "#f\r\n"...)
	}
}

// Verbatim appends text with a three-letter format ("txt", "mkd"): a verbatim
// string in RESP3, a bulk string in RESP2.
func (w *Writer) Verbatim(format, text string) {
	if w.Proto < 3 {
		w.BulkString(text)
		return
	}
	if w.Discard {
		return
	}
	w.header('=', len(text)+4)
	w.Buf = append(append(w.Buf, format...), ':')
	w.Buf = append(append(w.Buf, text...), '\r', '\n')
}

// BigNumber appends an integer of any size, given as decimal text: a big number
// in RESP3, a bulk string in RESP2.
func (w *Writer) BigNumber(text string) {
	if w.Proto < 3 {
		w.BulkString(text)
		return
	}
	if !w.Discard {
		w.Buf = append(append(append(w.Buf, '('), text...), '\r', '\n')
	}
}

// Attribute appends the header of n attributes, pairs that come before a reply,
// and reports true in RESP3. RESP2 has none: it then appends nothing and the
// caller leaves the pairs out.
func (w *Writer) Attribute(n int) bool {
	if w.Proto < 3 {
		return false
	}
	w.header('|', n)
	return true
}

// Raw appends bytes that are a reply already.
func (w *Writer) Raw(b []byte) {
	if !w.Discard && (w.derived || w.grows(len(b))) {
		w.Buf = append(w.Buf, b...)
	}
}

// Mark remembers where a reply begins whose header isn't known yet.
func (w *Writer) Mark() int { return len(w.Buf) }

// InsertArray puts an array header of n elements in front of what was written
// since the mark. It costs a copy of that part.
func (w *Writer) InsertArray(mark, n int) { w.insert(mark, '*', n) }

// InsertMap is InsertArray for a map of n pairs: a flat array in RESP2.
func (w *Writer) InsertMap(mark, n int) {
	if w.Proto >= 3 {
		w.insert(mark, '%', n)
	} else {
		w.insert(mark, '*', 2*n)
	}
}

// InsertSet is InsertArray for a set: an array in RESP2.
func (w *Writer) InsertSet(mark, n int) {
	if w.Proto >= 3 {
		w.insert(mark, '~', n)
	} else {
		w.insert(mark, '*', n)
	}
}

// InsertScan is InsertArray for the reply of a SCAN command, which begins with the next cursor.
func (w *Writer) InsertScan(mark int, next uint64, n int) {
	var digits [20]byte
	head := redcon.AppendArray(make([]byte, 0, 64), 2)
	head = redcon.AppendBulk(head, strconv.AppendUint(digits[:0], next, 10))
	w.insertBytes(mark, redcon.AppendArray(head, n))
}

func (w *Writer) insert(mark int, kind byte, n int) {
	var num [24]byte
	head := append(num[:0], kind)
	head = strconv.AppendInt(head, int64(n), 10)
	w.insertBytes(mark, append(head, '\r', '\n'))
}

func (w *Writer) insertBytes(mark int, head []byte) {
	if w.Discard {
		return
	}
	w.Buf = append(w.Buf, head...)
	copy(w.Buf[mark+len(head):], w.Buf[mark:len(w.Buf)-len(head)])
	copy(w.Buf[mark:], head)
}
