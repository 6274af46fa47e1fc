package dispatch

import (
	"slices"

	"github.com/quorate/quorate/fsm"
)

// This file finishes a client's batch of commands (fsm.Unit) if a shard could not run some of them.
// That happens if a slot has moved or the shard lacks a script. A script may also turn out to need
// keys of other shards (NeedsKeys), all shards, or the reply to PUBSUB or COMMAND from the client's
// node (NeedsAnswers). Such an attempt has had no effect, so the operation runs again with what it
// lacked, and the client sees only the last reply. A pause locks all keys on all shards, for
// scripts that use commands such as KEYS or FLUSHALL.

// Target is where the operations of a batch run again. Either Run or Shards is set.
type Target struct {
	// Run sends a batch to a fixed shard or region. Only NeedsAnswers can be satisfied then.
	Run func(*fsm.Unit) error
	// Across, if set, takes over from Run after NeedsKeys. It does its own retries.
	Across func(*fsm.Unit) error
	// Shards returns a router that can retry one operation on any shard.
	Shards func() Shards
	// Resend, if set, makes one attempt to run the skipped operations from index i on together. It
	// receives the replies from i on, and replaces those of the attempt. It returns false if it made none.
	Resend func(i int, replies [][]byte) bool
	// Refusal returns the error reply for an operation whose attempt has failed.
	Refusal func(*fsm.Op, error) string
}

// Shards routes the attempts of one operation to a server's shards.
type Shards interface {
	// Run routes a batch of one operation by the current slot map, and runs it once.
	Run(*fsm.Unit) error
	// RunFlushing is Run for a script that changes all keys. It requires a pause.
	RunFlushing(*fsm.Unit) error
	// MayFlush reports whether op may be retried with RunFlushing. askedKeys means that op already
	// carries answers from Ask, which a flush makes obsolete.
	MayFlush(op *fsm.Op, askedKeys bool) bool
	// AwaitMap waits briefly for a newer slot map than that of the last attempt, and reports whether
	// there is one.
	AwaitMap() bool
	// ShareScripts gives all shards the scripts of op, and reports whether another attempt may succeed.
	ShareScripts(op *fsm.Op) bool
	// Learn remembers keys that op has requested, for later calls of the same script.
	Learn(op *fsm.Op, keys []fsm.NeededKey)
	// DryRun returns the keys that op uses on copies of up to budget bytes. The only error is
	// fsm.ErrKilled.
	DryRun(op fsm.Op, budget int64) ([]fsm.NeededKey, error)
	// Pause holds back other clients on all shards, unless they are paused already.
	Pause() error
	// Paused reports whether they are.
	Paused() bool
	// LostPause reports whether an error means that the pause has ended early, so that the
	// operation has not run. It then releases the shards that are still paused.
	LostPause(error) bool
	// Pin returns operations that fix the time and the random numbers. It requires a pause.
	Pin() ([]fsm.Op, error)
	// Ask returns each shard's answer to a question about its keys. It requires a pause.
	Ask(*fsm.Question) ([]fsm.Answer, error)
	// Close ends a pause that Pause has begun.
	Close()
}

// pending reports whether op is not ready for the client. Without Shards, the client itself handles a
// redirect or NOSCRIPT.
func (t *Target) pending(op fsm.Op) bool {
	return op.Result.Wants != nil || t.Shards != nil && op.Result.Retryable()
}

// maxResends limits the attempts of Target.Resend for a batch. Each follows a successful retry, which
// shows that the slot map is current, so one is usually enough.
const maxResends = 4

// Complete retries the operations of u that have not run, and replaces their replies. The batch's
// replies begin at mark. It reports whether it has ended the batch early.
func Complete(u *fsm.Unit, mark int, t Target) (cut bool) {
	ops := u.Attempted()
	first := slices.IndexFunc(ops, t.pending)
	if first < 0 {
		return false
	}
	replies, resends := u.Withdraw(mark, first), 0
	for i := first; i < len(ops); i++ {
		reply := replies[i-first] // It is empty for a command that has blocked.
		if !t.pending(ops[i]) {
			u.BeginReply(i)
			u.Reply.Relay(reply)
			continue
		}
		answered := Retry(u, i, reply, t)
		if i+1 < len(ops) && u.CanEndAfter(i) {
			u.EndAt(i + 1)
			return true
		}
		if t.Resend != nil && answered && resends < maxResends && t.Resend(i+1, replies[i+1-first:]) {
			resends++
		}
	}
	return false
}
