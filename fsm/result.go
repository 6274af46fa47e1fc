package fsm

import (
	"encoding/binary"

	"github.com/quorate/quorate/internal/wire"
)

// Every run of an operation yields a reply and a Result. The reply is for the client, and a script can
// give it any content. Only the Result decides whether the operation runs again.
//
// The alternative was a list of retries in the batch, with offsets into its replies. But batches are
// divided and joined by copying operations, so a field of the operation needs no such bookkeeping. An
// operation that has not run also gets an error as its reply. That keeps one reply for each operation,
// and the client gets it if nothing retries the operation.

// Status classifies the outcome of an operation. The values are sent between nodes.
type Status uint8

// These statuses are final.
const (
	// Answered is the status of any operation that has none of the others, even if it has failed.
	Answered Status = iota
	// Refused means that the state of the shard, such as a lack of memory, kept it from running.
	Refused
	// Killed means that SCRIPT KILL or FUNCTION KILL has stopped it.
	Killed
	// Panicked means that a handler in its batch has panicked. It has changed nothing.
	Panicked
)

// With these statuses, the operation has had no effect and may run again. Package dispatch
// describes what the sender does before the next attempt.
const (
	// WrongRegion means that another region is the primary region of its keys.
	WrongRegion Status = iota + Panicked + 1
	// Skipped means that its slot has left the shard, or that an earlier operation must run first.
	Skipped
	// NeedsScript means that the shard has not cached its script.
	NeedsScript
	// NeedsKeys means that it has used undeclared keys, or asked which keys exist.
	NeedsKeys
	// NeedsAnswers means that its script has called PUBSUB or COMMAND. The client's node runs
	// those, and sends their replies (the answers) with the next attempt.
	NeedsAnswers
	// NeedsAllShards means that its script has called FLUSHALL, FLUSHDB or SWAPDB.
	NeedsAllShards
)

// Result is the outcome of an operation's last run. It has no meaning if the batch failed with an
// error, or ended before the operation (see Unit.Ran).
type Result struct {
	Status Status
	Wants  *Wants // The keys or commands that it needs. Set only for NeedsKeys and NeedsAnswers.
}

// Retryable reports whether the operation should run again in this region.
func (r Result) Retryable() bool { return r.Status > WrongRegion }

// FirstRetryable returns the index of the first operation that should run again, or -1.
func (u *Unit) FirstRetryable() int {
	for i := range u.Attempted() {
		if u.Ops[i].Result.Retryable() {
			return i
		}
	}
	return -1
}

// AppendResults encodes the results for another node or region:
//
//	uvarint count; for each: uvarint index, u8 status, and the Wants if the status has any
//
// It omits those with the status Answered.
func (u *Unit) AppendResults(dst []byte) []byte {
	var list []byte
	count := uint64(0)
	for i := range u.Attempted() {
		r := u.Ops[i].Result
		if r.Status == Answered {
			continue
		}
		count++
		if list = append(binary.AppendUvarint(list, uint64(i)), byte(r.Status)); r.Wants != nil {
			list = r.Wants.append(list)
		}
	}
	return append(binary.AppendUvarint(dst, count), list...)
}

// TakeResults stores the output of AppendResults in the operations, and returns false if it is
// malformed. The results refer to encoded. If that is empty, the answer is from an earlier release,
// and they are derived from its replies.
func (u *Unit) TakeResults(encoded, replies []byte) bool {
	u.ClearResults()
	if len(encoded) == 0 {
		u.inferResults(replies)
		return true
	}
	r := forwardReader{Reader: wire.Reader{Rest: encoded}}
	for range r.Count() {
		i, result := r.Number(), Result{Status: Status(r.Byte())}
		if result.Status == NeedsKeys || result.Status == NeedsAnswers {
			result.Wants = r.wants()
		}
		if r.Bad || i >= uint64(len(u.Ops)) || result.Status > NeedsAllShards {
			return false
		}
		u.Ops[i].Result, u.Ops[i].killed = result, result.Status == Killed
	}
	return !r.Bad
}
