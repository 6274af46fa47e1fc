package forward

import (
	"encoding/binary"
	"fmt"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/store"
)

// answer is what the node that was to run a unit says: an error, or the replies.
//
//	u8 error, u8 flags and outcome, uvarint error replies, uvarint index, uvarint time-out, uvarint slot,
//	uvarint steps that have run, uvarint bytes that were only measured, uvarint length and number of what follows
//	(large.go), uvarint heard, uvarint length of notifications, these,
//	with answerResults: uvarint length of the results, these; then the replies
type answer struct {
	err     error // one of store's
	errors  int
	index   uint64
	flushed bool

	waits   bool // the last command does
	timeout int64
	slot    int

	ran, missing int // fsm.Unit's

	outcome fsm.Outcome // of a transaction that has borrowed keys

	heard    uint64 // 1 more than the number of changes that the asking node is to hear of first; 0: it hears of none
	reported []byte // fsm.Notification

	rest, number uint64 // bytes of replies that have to be fetched, and under which number

	results []byte // See fsm.Unit.AppendResults. Releases up to 0.7.0 neither send nor get any.
	replies []byte
}

const (
	answerFlushed = 1 << iota
	answerWaits
	answerResults
	answerOutcome = 4 // the bits from here on
)

// answerErrors are the errors that a node may give to another; the first is none.
var answerErrors = []error{nil, store.ErrUncertain, store.ErrNotLeader, store.ErrNoQuorum, store.ErrOverloaded,
	store.ErrNoSpace, store.ErrTooLarge, store.ErrLoading, store.ErrClosed, store.ErrWatched, store.ErrUnserved, store.ErrLent, store.ErrAbandoned}

// codeOf returns the place of an error in answerErrors. What isn't there leaves the outcome open.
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
	dst = append(dst, codeOf(a.err), flags|byte(a.outcome)<<answerOutcome)
	for _, n := range []uint64{uint64(a.errors), a.index, uint64(a.timeout), uint64(a.slot),
		uint64(a.ran), uint64(a.missing), a.rest, a.number, a.heard, uint64(len(a.reported))} {
		dst = binary.AppendUvarint(dst, n)
	}
	if dst = append(dst, a.reported...); a.results != nil {
		dst = wire.AppendBytes(dst, a.results)
	}
	return append(dst, a.replies...)
}

// parseAnswer returns an answer, or the error in it.
func parseAnswer(b []byte) (a answer, err error) {
	if len(b) < 2 {
		return a, fmt.Errorf("%w: an answer of %d bytes", fsm.ErrForward, len(b))
	}
	if err := errorOf(b[0]); err != nil {
		return a, err
	}
	a.flushed, a.waits, a.outcome = b[1]&answerFlushed != 0, b[1]&answerWaits != 0, fsm.Outcome(b[1]>>answerOutcome)
	hasResults := b[1]&answerResults != 0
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
	a.heard = numbers[8]
	if numbers[9] > uint64(len(b)) {
		return a, fmt.Errorf("%w: truncated response", fsm.ErrForward)
	}
	a.reported, a.replies = b[:numbers[9]], b[numbers[9]:]
	if hasResults {
		r := wire.Reader{Rest: a.replies}
		if a.results = r.Bytes(); r.Bad {
			return a, fmt.Errorf("%w: truncated response", fsm.ErrForward)
		}
		a.replies = r.Rest
	}
	return a, nil
}
