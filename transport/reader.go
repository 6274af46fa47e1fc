package transport

import (
	"errors"
	"net"
	"sync/atomic"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/internal/scratch"
)

const (
	smallInput  = 2 << 10  // what a connection holds at first
	usualInput  = 64 << 10 // up to here a buffer grows because reads fill it
	muchInput   = 16 << 10 // a read of so much is worth another that may find nothing
	keepInput   = 1 << 20  // larger buffers are given back as soon as they are empty
	smallArgs   = 64
	keepArgs    = 4096
	inlineGuess = 8

	argumentBytes = 24 // the slice that refers to an argument
)

var (
	errInputLimit  = errors.New("client reached max query buffer length (client-query-buffer-limit)")
	errTotalInput  = errors.New("input buffers of all clients reached their limit")
	errInputMemory = errors.New("the process has no memory left for this client's input")
	errNoTurn      = errors.New("other clients' large requests are using the memory for input buffers")
)

// input is a connection's input buffer. What it holds in memory follows what
// has arrived, in this request or the last large one, never what was only announced. One goroutine
// owns it.
type input struct {
	inputSource
	ahead    readAhead
	received int64 // bytes since the session began

	buf   []byte // arrived and not consumed: buf[start:]
	start int
	frame framer
	full  bool // the last read filled the buffer
	much  bool // it brought so much that there may be more
	small bool // The client has not authenticated, so the buffer grows only if a command needs it.

	queue inputQueue // arrived after buf

	oversized []byte // The name of the command that is being discarded (oversized.go), or nil.

	pooled []byte // the buffer from scratch.Get that buf is a prefix of, or nil
	proven int    // size of the last buffer above keepInput that the client has needed

	share share // of the memory for large requests
	large int64 // what it has
	hurry bool  // don't wait for it

	args      [][]byte     // arena of the arguments of this round's commands
	last      [][]byte     // arguments of the last command
	sent      []byte       // what they were read from; nil: an inline command
	size      atomic.Int64 // the capacity of buf, for other goroutines
	total     *atomic.Int64
	largeSeen *atomic.Bool // set when a request needs a share
}

// scaled returns one of the sizes of an input buffer. Tests lower all of them together, which keeps
// their order.
func scaled(size int) int {
	if largest := knob.InputBuffer.Of(keepInput); largest < keepInput {
		return largest * size / (size + usualInput)
	}
	return size
}

// fill reads once, and without wait only what is there: maybe nothing. limit is for
// this buffer, totalLimit (0: none) for those of all connections. Arguments handed out
// before are no longer valid.
func (in *input) fill(conn net.Conn, wait bool, limit, totalLimit int64) (n int, err error) {
	in.compact()
	if len(in.buf) == cap(in.buf) || in.full && !in.small && cap(in.buf) < scaled(usualInput) && !in.crowded() {
		if int64(len(in.buf)) >= limit {
			return 0, errInputLimit
		}
		if err := in.grow(limit, totalLimit); err != nil {
			return 0, err
		}
	}
	if in.large > 0 {
		in.share.await()
	}
	n, err = in.read(conn, in.buf[len(in.buf):cap(in.buf)], wait)
	if in.large > 0 {
		in.share.progress(n)
	}
	in.buf = in.buf[:len(in.buf)+n]
	in.full = len(in.buf) == cap(in.buf)
	in.much = !in.small && (in.full || n >= scaled(muchInput))
	return n, err
}

// read reads from the queue, or from the connection if the queue is empty.
func (in *input) read(conn net.Conn, dst []byte, wait bool) (int, error) {
	if n := in.queue.take(dst); n > 0 {
		return n, nil
	}
	if wait {
		return conn.Read(dst)
	}
	return nonblock.TryRead(conn, dst)
}

// grow doubles the buffer, or makes it as large as the arriving argument needs
// if that is less. If the client has recently sent an argument of a similar size, the buffer grows
// to that size in one step.
func (in *input) grow(limit, totalLimit int64) error {
	size := max(int64(2*cap(in.buf)), int64(scaled(smallInput)))
	if want := in.frame.wants(); size > int64(scaled(keepInput)) && want > int64(len(in.buf)) {
		size = min(size, want)
	}
	if want := in.frame.wants(); want > size && want <= int64(min(2*in.proven, scratch.MaxPooled)) {
		size, in.proven = want, 0
	}
	size = min(size, limit+1) // The extra byte shows that the limit is exceeded.
	// A client that released its buffer while it was idle may always allocate a new one.
	rested := in.buf != nil && cap(in.buf) == 0
	// An inline command or a header line cannot be discarded, but maxLine limits its size.
	skippable := size > usualInput && in.frame.pos > 0
	if totalLimit > 0 && !rested && in.total.Load()+size-int64(cap(in.buf)) > totalLimit {
		if skippable {
			return errInputMemory
		}
		return errTotalInput
	}
	if size > in.large && in.needsShare(size) {
		// For the whole argument, as far as it is known: of many that have half of it nobody could go on.
		all := max(size, min(in.frame.wants(), limit+1))
		if !in.share.take(all-in.large, !in.hurry) {
			return errNoTurn
		}
		in.large = all
		in.largeSeen.Store(true)
	}
	if skippable && !headroom.FitsRequest(int64(len(in.buf)), size, min(in.frame.wants(), limit), in.total.Load()) {
		return errInputMemory
	}
	more := size - int64(cap(in.buf))
	in.resize(int(size))
	in.noteGrowth(more)
	return nil
}

// needsShare reports whether a buffer of that size must wait for its turn (budget.go).
func (in *input) needsShare(size int64) bool {
	if size > int64(largeData()) {
		return in.share.Budget != nil
	}
	return size > 2*smallInput && !in.small && (in.large > 0 || in.crowded())
}

// crowded reports whether the buffers without a share together exceed the budget for large requests.
func (in *input) crowded() bool {
	if in.share.Budget == nil {
		return false
	}
	total, limit := in.total.Load(), in.share.Budget.Effective()
	return limit > 0 && total > limit && total-in.share.Budget.Used() > limit
}

// resize moves what has arrived into a new buffer.
func (in *input) resize(size int) {
	if in.large > 0 && size <= min(largeData(), cap(in.buf)) {
		in.giveBack()
	}
	in.total.Add(int64(size - cap(in.buf)))
	in.size.Store(int64(size))
	arrived, old := in.buf, in.pooled
	if size >= scaled(usualInput) && size <= scratch.MaxPooled {
		in.pooled = scratch.Get(size)
		in.buf = append(in.pooled[:0:size], arrived...)
	} else {
		in.pooled = nil
		in.buf = append(make([]byte, 0, size), arrived...)
	}
	scratch.Put(old)
}

// compact drops the consumed input. It also shrinks a large buffer that is almost empty, and
// releases the share of a smaller buffer.
func (in *input) compact() {
	consumed := in.start > 0
	if consumed {
		in.buf = in.buf[:copy(in.buf, in.buf[in.start:])]
		in.start = 0
	}
	if cap(in.args) > knob.KeptArguments.Of(keepArgs) {
		in.args = nil
	}
	in.args = in.args[:0]
	switch {
	case consumed && in.large > 0 && cap(in.buf) <= largeData():
		// Otherwise, a blocked or streaming client would keep its share, and large requests would
		// wait for it indefinitely.
		in.proven = cap(in.buf)
		in.resize(max(len(in.buf), scaled(smallInput)))
	case cap(in.buf) > scaled(keepInput) && len(in.buf) <= scaled(smallInput) && in.frame.wants() <= int64(scaled(smallInput)):
		in.proven = min(cap(in.buf), scratch.MaxPooled)
		in.resize(scaled(usualInput))
	}
}

// giveBack returns the share of the memory for large requests.
func (in *input) giveBack() {
	in.share.rested()
	in.share.Give(in.large)
	in.large = 0
}

// shrink gives back what an idle connection doesn't need.
func (in *input) shrink() {
	in.compact()
	in.args, in.last, in.sent = nil, nil, nil
	if len(in.buf) == 0 {
		in.resize(0)
		in.full, in.proven = false, 0
	}
}

// release gives everything back.
func (in *input) release() {
	in.queue.release()
	in.total.Add(-int64(cap(in.buf)))
	if in.large > 0 {
		in.giveBack()
	}
	in.buf, in.pooled, in.args, in.start = nil, nil, nil, 0
}

// next returns the arguments of the next complete command. more is false if
// there is none yet. No arguments and more: something to be ignored. problem is
// the error reply after which the connection must close. The arguments are
// valid until the next fill.
func (in *input) next(lim frameLimits) (args [][]byte, more bool, problem string) {
	packet := in.buf[in.start:]
	if args, n := in.whole(packet, lim); n > 0 {
		in.start += n
		in.sent = packet[:n:n]
		return in.keep(args), true, ""
	}
	in.sent = nil
	n, count, problem := in.frame.next(packet, lim)
	if n == needMore {
		if in.oversized != nil {
			in.start += in.frame.forget(len(packet))
		}
		return nil, false, problem
	}
	in.start += n
	packet = packet[:n:n]
	if in.large > 0 {
		in.share.rested()
	}
	if count == 0 {
		return nil, true, ""
	}
	if count < 0 {
		args, ok := splitInline(in.room(inlineGuess), packet)
		if !ok {
			return nil, false, errQuotes
		}
		return in.keep(args), true, ""
	}
	// The argument slices count twice, because finding the command's keys needs as much memory.
	if bytes := count * argumentBytes; in.oversized == nil && bytes >= headroom.Asking && !headroom.Fits(2*bytes) {
		in.oversized = commandName(packet)
	}
	if in.oversized != nil {
		return in.keep(append(in.room(1), in.oversized)), true, ""
	}
	complete, args, _, _, err := redcon.ReadNextCommand(packet, in.room(int(count)))
	if err != nil || !complete {
		// The framer only lets through what redcon can parse.
		return nil, false, "Protocol error: invalid request"
	}
	in.sent = packet
	return in.keep(args), true, ""
}

// whole returns the arguments and the length of a command of which nothing was looked at yet. n is 0 if it isn't all there, or not as
// clients usually send it: then the framer knows.
func (in *input) whole(packet []byte, lim frameLimits) (args [][]byte, n int) {
	if in.frame.multibulk || in.frame.seen > 0 || lim.unauth || len(packet) == 0 || packet[0] != '*' {
		return nil, 0
	}
	count, at := usualLength(packet, 1)
	if count == 0 || count > smallArgs {
		return nil, 0
	}
	args = in.room(count)
	for range count {
		if at >= len(packet) || packet[at] != '$' {
			return nil, 0
		}
		size, from := usualLength(packet, at+1)
		at = from + size + 2
		if from == 0 || at > len(packet) || int64(size) > lim.maxBulk || packet[at-2] != '\r' || packet[at-1] != '\n' {
			return nil, 0
		}
		args = append(args, packet[from:from+size:from+size])
	}
	return args, at
}

// usualLength parses up to nine digits at a place, and the line's end. next is what stands behind it, or 0.
func usualLength(buf []byte, at int) (n, next int) {
	first := at
	for end := min(len(buf), first+9); at < end && buf[at]-'0' <= 9; at++ {
		n = n*10 + int(buf[at]-'0')
	}
	if at == first || at+1 >= len(buf) || buf[at] != '\r' || buf[at+1] != '\n' || buf[first] == '0' && at > first+1 {
		return 0, 0
	}
	return n, at + 2
}

// sentAs returns what the client has sent if args are all of the last command, else nil: some carry another one.
func (in *input) sentAs(args [][]byte) []byte {
	if in.sent == nil || len(args) != len(in.last) || &args[0] != &in.last[0] {
		return nil
	}
	return in.sent
}

// room returns an empty slice in the arena with space for n arguments.
func (in *input) room(n int) [][]byte {
	if cap(in.args)-len(in.args) < n {
		in.args = make([][]byte, 0, max(n, min(2*cap(in.args), keepArgs), smallArgs))
	}
	return in.args[len(in.args):len(in.args):cap(in.args)]
}

// keep marks the arguments' place in the arena as taken.
func (in *input) keep(args [][]byte) [][]byte {
	if len(args) > 0 && cap(in.args)-len(in.args) >= len(args) {
		in.args = in.args[:len(in.args)+len(args)]
	}
	in.last = args[:len(args):len(args)]
	return in.last
}

// parsed returns how many of the received bytes belong to the commands that have been parsed.
func (in *input) parsed() int64 { return in.received - int64(len(in.buf)-in.start) }
