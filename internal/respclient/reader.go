package respclient

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"strconv"
)

// Limits bounds the replies that a Reader accepts. With the zero value, ReadReply accepts no
// elements and no content beyond the first line.
type Limits struct {
	// Buffer is the size of the read buffer in bytes, and so of the longest line. Zero means 4096.
	Buffer int
	// LongLines allows lines that are longer than the buffer.
	LongLines bool
	// Length is the largest number of bytes or elements that a header may announce.
	Length int64
	// Depth is the number of aggregates in which a value may be nested.
	Depth int
	// RESP3 allows the types of RESP3.
	RESP3 bool
	// Budget, if not nil, is the number of bytes that replies may still occupy. Readers that one
	// goroutine uses may share it. With a budget, replies are truncated instead of rejected:
	//
	//   - A string keeps its first Buffer bytes. A top-level string, such as the reply to CLIENT
	//     LIST, keeps up to a third of the budget if that is more. The stream remains usable.
	//   - An aggregate ends with ErrTooLarge when the budget or Depth is exhausted.
	Budget *int
}

const (
	// replyCost is the number of bytes that each value is charged in addition to its text.
	replyCost = 96
	// firstAllocation is the most that is allocated for a string before any of it has arrived.
	firstAllocation = 1 << 20
)

// A Reader parses replies from a stream. It is not safe for concurrent use.
type Reader struct {
	in     *bufio.Reader
	limits Limits
}

// NewReader returns a Reader that buffers r.
func NewReader(r io.Reader, limits Limits) *Reader {
	limits.Buffer = cmp.Or(limits.Buffer, 4096)
	return &Reader{in: bufio.NewReaderSize(r, limits.Buffer), limits: limits}
}

// Read reads the raw stream, starting at the first byte that has not been parsed.
func (r *Reader) Read(b []byte) (int, error) { return r.in.Read(b) }

// SkipNewlines discards the newlines with which a server keeps the connection alive while it
// prepares the reply to SYNC, and calls alive for each. It leaves a broken stream for the next read
// to report.
func (r *Reader) SkipNewlines(alive func()) {
	for b, err := r.in.Peek(1); err == nil && b[0] == '\n'; b, err = r.in.Peek(1) {
		_, _ = r.in.Discard(1) // The byte is buffered.
		alive()
	}
}

// ReadRawLine reads up to and including the next newline. It returns [bufio.ErrBufferFull] if the
// line is too long. The result is valid until the next read.
func (r *Reader) ReadRawLine() ([]byte, error) {
	if r.limits.LongLines {
		return r.in.ReadBytes('\n')
	}
	return r.in.ReadSlice('\n')
}

// ReadLine reads the first line of a reply, which is never empty, and strips its CRLF. If the
// stream fails, it returns the bytes before the failure. The result is valid until the next read.
func (r *Reader) ReadLine() ([]byte, error) {
	raw, err := r.ReadRawLine()
	if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
		return raw, err
	}
	line, ok := bytes.CutSuffix(raw, []byte("\r\n"))
	if !ok || len(line) == 0 {
		return nil, invalid(raw)
	}
	return line, nil
}

// ReadReply reads one reply. With an error, it returns the elements that it has read so far.
func (r *Reader) ReadReply() (Reply, error) { return r.read(0) }

// ReadElement is like ReadReply, but applies the limits for an element of an array. This keeps one
// reply of a pipeline from using a large part of the budget.
func (r *Reader) ReadElement() (Reply, error) { return r.read(1) }

// ReadRest is like ReadReply for a reply whose first line ReadLine has just returned.
func (r *Reader) ReadRest(line []byte) (Reply, error) { return r.readRest(line, 0) }

// ReadBulk is like ReadRest for a reply that must be a bulk string. Only limit bounds its length.
func (r *Reader) ReadBulk(line []byte, limit int64) ([]byte, error) {
	n, ok := BulkLen(line)
	if !ok || n > limit {
		return nil, invalid(line)
	}
	return r.readContent(n, 0)
}

// BulkLen returns the length that a line announces, if it starts a bulk string that is not null.
func BulkLen(line []byte) (n int64, ok bool) {
	digits, ok := bytes.CutPrefix(line, []byte("$"))
	n, err := strconv.ParseInt(string(digits), 10, 64)
	return n, ok && err == nil && n >= 0
}

// read reads a value that is nested in depth aggregates.
func (r *Reader) read(depth int) (Reply, error) {
	line, err := r.ReadLine()
	if err != nil {
		return Reply{}, err
	}
	return r.readRest(line, depth)
}

func (r *Reader) readRest(line []byte, depth int) (Reply, error) {
	if r.limits.Budget != nil {
		*r.limits.Budget -= replyCost + len(line) + len("\r\n")
	}
	kind, text := Kind(line[0]), line[1:]
	if !r.accepts(kind) {
		return Reply{}, invalid(line)
	}
	switch kind {
	case Null:
		return Reply{Kind: Null}, nil
	case Status, Error, Double, BigNumber, Boolean:
		return Reply{Kind: kind, Text: bytes.Clone(text)}, nil
	}
	switch n, err := strconv.ParseInt(string(text), 10, 64); {
	case err == nil && kind == Integer:
		return Reply{Kind: kind, Text: bytes.Clone(text), Int: n}, nil
	case err != nil || n < -1 || n > r.limits.Length:
		return Reply{}, invalid(line)
	case n == -1:
		return Reply{Kind: Null}, nil
	case kind == Bulk || kind == Verbatim:
		return r.readString(kind, n, depth)
	case n > 0 && depth >= r.limits.Depth && r.limits.Budget == nil:
		return Reply{}, invalid(line)
	default:
		return r.readAggregate(kind, n, depth)
	}
}

func (r *Reader) accepts(kind Kind) bool {
	switch kind {
	case Status, Error, Integer, Bulk, Array:
		return true
	case Null, Double, BigNumber, Boolean, Verbatim, Set, Map, Push:
		return r.limits.RESP3
	}
	return false
}

func (r *Reader) readAggregate(kind Kind, n int64, depth int) (Reply, error) {
	if kind == Map {
		n *= 2
	}
	reply := Reply{Kind: kind, Omitted: n}
	for reply.Omitted > 0 {
		if budget := r.limits.Budget; budget != nil && (*budget <= 0 || depth >= r.limits.Depth) {
			return reply, ErrTooLarge
		}
		elem, err := r.read(depth + 1)
		reply.Elems, reply.Omitted = append(reply.Elems, elem), reply.Omitted-1
		if err != nil {
			return reply, err
		}
	}
	return reply, nil
}

func (r *Reader) readString(kind Kind, n int64, depth int) (Reply, error) {
	keep := n
	if budget := r.limits.Budget; budget != nil {
		limit := r.limits.Buffer
		if depth == 0 {
			limit = max(limit, *budget/3)
		}
		keep = min(n, int64(limit))
		*budget -= int(keep)
	}
	text, err := r.readContent(keep, n-keep)
	if text == nil {
		return Reply{}, err
	}
	if kind == Verbatim {
		text = text[bytes.IndexByte(text, ':')+1:]
	}
	return Reply{Kind: kind, Text: text, Omitted: n - keep}, err
}

// readContent returns the next keep bytes, or nil if they do not all arrive. It then discards skip
// bytes and the final CRLF.
func (r *Reader) readContent(keep, skip int64) ([]byte, error) {
	b := make([]byte, min(keep, firstAllocation))
	for have := 0; ; {
		if _, err := io.ReadFull(r.in, b[have:]); err != nil {
			return nil, err
		}
		if have = len(b); int64(have) == keep {
			break
		}
		grown := make([]byte, min(keep, 2*int64(have)))
		copy(grown, b)
		b = grown
	}
	if skip > 0 {
		if _, err := io.CopyN(io.Discard, r.in, skip); err != nil {
			return b, err
		}
	}
	_, err := r.in.Discard(len("\r\n"))
	return b, err
}
