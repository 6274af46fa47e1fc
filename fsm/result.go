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

// With these statuses, the operation has had no effect, and the batch's owner submits it again. They
// are not sent between nodes, which send Unit.Ran and Unit.Missing instead.
const (
	// NotReached means that the batch has ended before the operation. It has no reply.
	NotReached Status = iota + NeedsAllShards + 1
	// NeedsMemory means that the size of its reply was only measured. That reply is unusable.
	NeedsMemory
)

// Result is the outcome of an operation's last run. It has no meaning if the batch failed with an
// error.
type Result struct {
	Status Status
	Wants  *Wants // The keys or commands that it needs. Set only for NeedsKeys and NeedsAnswers.
}

// Retryable reports whether the operation should run again in this region.
func (r Result) Retryable() bool { return r.Status >= Skipped && r.Status <= NeedsAllShards }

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
//	if there are several operations: uvarint count; the uvarint length of each reply but the last
//
// It omits the statuses Answered and NeedsMemory. The replies must begin at the start of the buffer.
// Release 0.8.0 sends no lengths, and ignores them.
func (u *Unit) AppendResults(dst []byte) []byte {
	var list []byte
	count, ops := uint64(0), u.Attempted()
	for i := range ops {
		r := ops[i].Result
		if r.Status == Answered || r.Status == NeedsMemory {
			continue
		}
		count++
		if list = append(binary.AppendUvarint(list, uint64(i)), byte(r.Status)); r.Wants != nil {
			list = r.Wants.append(list)
		}
	}
	if dst = append(binary.AppendUvarint(dst, count), list...); len(ops) > 1 {
		dst = binary.AppendUvarint(dst, uint64(len(ops)-1))
	}
	for i, from := 1, 0; i < len(ops); i, from = i+1, ops[i].replyAt {
		dst = binary.AppendUvarint(dst, uint64(ops[i].replyAt-from))
	}
	return dst
}

// TakeResults stores the output of AppendResults in the operations, and returns false if it is
// malformed. The results refer to encoded. If that is empty, the answer is from an earlier release,
// and they are derived from its replies. The caller must append the replies to the buffer next.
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
	return !r.Bad && (len(r.Rest) == 0 || u.takeLengths(&r.Reader, len(replies)))
}

// takeLengths reads the lengths of replies that have size bytes in all.
func (u *Unit) takeLengths(r *wire.Reader, size int) bool {
	at, count := 0, r.Count()
	if u.Reply != nil {
		at = len(u.Reply.Buf)
	}
	if count >= len(u.Ops) {
		return false
	}
	for i := range count {
		n := r.Number()
		if n > uint64(size) {
			return false
		}
		at, size = at+int(n), size-int(n)
		u.Ops[i+1].replyAt = at
	}
	return !r.Bad
}
