package forward

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// answer is the primary's response to a forwarded batch. A node forwards its client's commands to
// the primary of the shard that has their keys, and gets back their replies and the state that the
// client's session needs. Its encoding is:
//
//	u8       error code (see answerErrors)
//	u8       flags in the low four bits (answerFlushed etc.), outcome in the high four
//	uvarint  errors, index, timeout, slot, ran, missing, rest, number, noticeMark
//	uvarint  length of the notifications, followed by them
//	uvarint  length of the results, followed by them (only with answerResults)
//	uvarint  number of arguments, and each with its length (only with answerArgs)
//	         replies, up to the end
type answer struct {
	err error // One of answerErrors.
	// errors is the number of error replies.
	errors  int
	index   uint64 // The log index of the batch's entry, or 0 if it was not logged.
	flushed bool   // The batch has run FLUSHALL.

	waits   bool // The last command has blocked, with this timeout and in this slot.
	timeout int64
	slot    int
	args    [][]byte // See fsm.Waiter.Args. Nil if they are unchanged, or below rules.Tickets.

	recovered bool // This node has taken the answer from its log. A wait has then ended.

	ran, missing int // See fsm.Unit.Ran and Missing.

	outcome fsm.Outcome // Set for a cross-shard transaction.

	// noticeMark is 1 plus the number of CLIENT TRACKING notices (changes.go) that the receiver
	// must process before it passes on the replies, or 0 if it is not subscribed to them.
	noticeMark    uint64
	notifications []byte // An encoded fsm.Notification.

	rest, number uint64 // Reply bytes still to be fetched, and their handle; see large.go.

	results []byte // See fsm.Unit.AppendResults. Releases up to 0.7.0 neither send nor get any.
	replies []byte
}

const (
	answerFlushed = 1 << iota
	answerWaits
	answerResults
	answerArgs
	answerOutcome = 4 // The outcome is shifted left by this many bits.
)

// answerErrors lists the errors that can be sent to another node. The index is the wire code.
var answerErrors = []error{nil, store.ErrUncertain, store.ErrNotLeader, store.ErrNoQuorum, store.ErrOverloaded,
	store.ErrNoSpace, store.ErrTooLarge, store.ErrLoading, store.ErrClosed, store.ErrWatched, store.ErrUnserved, store.ErrLent, store.ErrAbandoned, errOtherTerm}

// codeOf returns the wire code of err. An unlisted error becomes store.ErrUncertain.
func codeOf(err error) byte {
	for i, e := range answerErrors {
		if err == e {
			return byte(i)
		}
	}
	return 1
}

func errorOf(code byte) error {
	if int(code) < len(answerErrors) {
		return answerErrors[code]
	}
	return store.ErrUncertain
}

func (a answer) append(dst []byte) []byte {
	flags := byte(0)
	if a.flushed {
		flags |= answerFlushed
	}
	if a.waits {
		flags |= answerWaits
	}
	if a.results != nil {
		flags |= answerResults
	}
	if a.args != nil {
		flags |= answerArgs
	}
	const header = 32 // The usual size of the fields that precede the byte strings.
	dst = slices.Grow(dst, header+len(a.notifications)+len(a.results)+len(a.replies))
	dst = append(dst, codeOf(a.err), flags|byte(a.outcome)<<answerOutcome)
	for _, n := range []uint64{uint64(a.errors), a.index, uint64(a.timeout), uint64(a.slot),
		uint64(a.ran), uint64(a.missing), a.rest, a.number, a.noticeMark, uint64(len(a.notifications))} {
		dst = binary.AppendUvarint(dst, n)
	}
	if dst = append(dst, a.notifications...); a.results != nil {
		dst = wire.AppendBytes(dst, a.results)
	}
	if a.args != nil {
		dst = binary.AppendUvarint(dst, uint64(len(a.args)))
		for _, arg := range a.args {
			dst = wire.AppendBytes(dst, arg)
		}
	}
	return append(dst, a.replies...)
}

// parseAnswer decodes an answer. If the answer carries an error, it returns that error.
func parseAnswer(b []byte) (a answer, err error) {
	if len(b) < 2 {
		return a, fmt.Errorf("%w: an answer of %d bytes", fsm.ErrForward, len(b))
	}
	if err := errorOf(b[0]); err != nil {
		return a, err
	}
	a.flushed, a.waits, a.outcome = b[1]&answerFlushed != 0, b[1]&answerWaits != 0, fsm.Outcome(b[1]>>answerOutcome)
	hasResults, hasArgs := b[1]&answerResults != 0, b[1]&answerArgs != 0
	b = b[2:]
	var numbers [10]uint64
	for i := range numbers {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return a, fmt.Errorf("%w: truncated response", fsm.ErrForward)
		}
		numbers[i], b = n, b[size:]
	}
	a.errors, a.index, a.timeout, a.slot = int(numbers[0]), numbers[1], int64(numbers[2]), int(numbers[3])
	a.ran, a.missing, a.rest, a.number = int(numbers[4]), int(numbers[5]), numbers[6], numbers[7]
	a.noticeMark = numbers[8]
	if numbers[9] > uint64(len(b)) {
		return a, fmt.Errorf("%w: truncated response", fsm.ErrForward)
	}
	r := wire.Reader{Rest: b[numbers[9]:]}
	if a.notifications = b[:numbers[9]]; hasResults {
		a.results = r.Bytes()
	}
	if hasArgs {
		for range r.Count() {
			a.args = append(a.args, bytes.Clone(r.Bytes())) // A long wait must not retain the replies.
		}
	}
	if a.replies = r.Rest; r.Bad {
		return a, fmt.Errorf("%w: truncated response", fsm.ErrForward)
	}
	return a, nil
}

// answerOf returns the answer of a batch that has run on this node, without its part for CLIENT TRACKING.
func (f *Group) answerOf(u *fsm.Unit) answer {
	u.PackReplies()
	a := answer{replies: u.Reply.Buf, errors: u.Reply.Errors, index: u.Index, flushed: *u.Flushed, ran: u.Ran, missing: u.Missing,
		outcome: u.Outcome()}
	if u.ReadsResults() {
		a.results = u.AppendResults(nil)
	}
	if w := u.Waiter; w != nil && w.Blocked() {
		a.waits, a.timeout, a.slot = true, w.Timeout(), w.Slot()
		if f.fw.n.Map().Level.Has(rules.Tickets) && !slices.EqualFunc(w.Args(), u.Ops[len(u.Ops)-1].Args, bytes.Equal) {
			a.args = w.Args()
		}
	}
	return a
}

// copyTo gives the answer to the batch of this node's session.
func (a *answer) copyTo(u *fsm.Unit) error {
	if a.ran < 0 || a.ran > len(u.Ops) || !u.TakeResults(a.results, a.replies) {
		return store.ErrUncertain
	}
	if u.EndAt(cmp.Or(a.ran, len(u.Ops))); !u.TakeReplies(a.replies) {
		u.ClearResults()
		return store.ErrUncertain
	}
	u.NeedMemory(a.missing)
	u.SetOutcome(a.outcome)
	u.Reply.Errors += a.errors
	if u.Index = a.index; a.flushed && u.Flushed != nil {
		*u.Flushed = true
	}
	return nil
}
