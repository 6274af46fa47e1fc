package dispatch

import (
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
)

// This file runs an operation again that a shard could not complete. Its slot may have moved, or it is
// a script that needs something from elsewhere: its own text, undeclared keys of other shards, or an
// answer that only a node has, as for PUBSUB. Such an attempt has no effect. The next one runs as a
// transaction whose first operations declare those keys or carry those answers. As a last resort,
// all shards are paused for other clients, so that the script's needs stop changing (discovery.go).

// task holds the retry state of one operation.
type task struct {
	batch  *fsm.Unit
	op     *fsm.Op
	blocks bool          // The batch's waiter belongs to op.
	reply  []byte        // Of the last attempt.
	errors int           // In that reply.
	took   time.Duration // By the last attempt, unless it was the first.

	shards Shards // Nil if the operation cannot leave its shard.
	run    func(*fsm.Unit) error
	across func(*fsm.Unit) error // Runs a cross-shard transaction if shards is nil.
	budget *retry.Budget
	prefix []fsm.Op // What its scripts have asked for. It precedes op in a transaction.
	pin    []fsm.Op // Fixes the script's time and random numbers, whatever prefix precedes it.

	askedKeys              bool // The prefix says which keys exist.
	freeTurns, pausedTurns int  // Attempts before and during the pause.
	queryTurns, queryBytes int
}

// errorReply is an error whose text is the client's reply.
type errorReply string

func (e errorReply) Error() string { return string(e) }

// Retry completes operation i of u, whose last attempt had the given reply. It appends the final reply
// to u.Reply, unless the operation blocks. It reports whether that reply came from a shard.
func Retry(u *fsm.Unit, i int, reply []byte, target Target) bool {
	t := task{batch: u, op: &u.Ops[i], blocks: u.Waiter != nil && i == len(u.Ops)-1,
		reply: reply, errors: 1, run: target.Run, across: target.Across, budget: u.Budget.OrNew()}
	if target.Shards != nil {
		t.shards = target.Shards()
		defer t.shards.Close()
		t.run = t.shards.Run
	}
	err := t.loop()
	if text, ok := errors.AsType[errorReply](err); ok {
		u.Fail(u.Ops[i:i+1], string(text))
	} else if err != nil {
		u.Fail(u.Ops[i:i+1], target.Refusal(t.op, err))
	} else {
		u.Reply.Errors += t.errors
		u.Relay(i, t.reply)
	}
	return err == nil && !t.op.Result.Retryable()
}

// loop returns nil when the last reply is final.
func (t *task) loop() error {
	attempted := true // The caller has made the first attempt.
	return Loop{Budget: t.budget, Abandoned: t.batch.Abandoned}.Run(func() Verdict {
		if !attempted {
			if err := t.attempt(); err != nil {
				return t.supplied(err)
			}
		}
		attempted = false
		return t.prepare()
	})
}

// prepare supplies what the last attempt has lacked.
func (t *task) prepare() Verdict {
	switch result := t.op.Result; result.Status {
	case fsm.Answered:
		t.budget.Refill() // The next operation of the batch may need it.
	case fsm.Refused, fsm.Killed, fsm.Panicked, fsm.WrongRegion:
	case fsm.Skipped:
		if t.shards == nil {
			break
		}
		// If the slot map has changed, a migration is advancing, and the last attempt is not
		// charged to the budget. Otherwise it is, so that a stuck migration ends the retries.
		if t.shards.AwaitMap() {
			return Failed(nil).After(t.took)
		}
		return Failed(nil)
	case fsm.NeedsScript:
		if t.shards != nil && t.shards.ShareScripts(t.op) {
			return Advanced()
		}
	case fsm.NeedsKeys:
		return t.supplied(t.addKeys(result.Wants))
	case fsm.NeedsAnswers:
		// AnswerQuery is nil if the client is in another region. Its node there does the retry.
		if t.batch.AnswerQuery != nil {
			return t.supplied(t.addAnswers(result.Wants.Queries()))
		}
	case fsm.NeedsAllShards:
		if t.shards != nil && t.shards.MayFlush(t.op, t.askedKeys) {
			t.run = t.shards.RunFlushing
			return t.supplied(t.shards.Pause())
		}
	}
	return Final(nil)
}

// supplied returns the verdict after a step that ended with err. If the pause of the shards was lost,
// the data may have changed, so it discards the prefix.
func (t *task) supplied(err error) Verdict {
	switch {
	case err == nil:
		return Advanced()
	case t.shards == nil || !t.shards.LostPause(err):
		return Final(err)
	}
	t.run, t.prefix, t.pin, t.askedKeys, t.pausedTurns = t.shards.Run, nil, nil, false, 0
	return Failed(err)
}

// attempt runs the operation once.
func (t *task) attempt() error {
	u := t.batch
	part := u.Part(t.next())
	if part.Budget = t.budget; t.blocks {
		part.Waiter = u.Waiter.Again()
	}
	began := time.Now()
	err := t.run(part)
	t.took = time.Since(began)
	if u.Absorb(part); t.blocks {
		u.Waiter = part.Waiter
	}
	t.reply, t.errors, t.op.Result = part.Reply.Buf, part.Reply.Errors, part.Ops[0].Result
	if n := len(t.prefix) + len(t.pin); n > 0 {
		t.reply, t.op.Transfer = fsm.Unprefixed(t.reply, t.op, n), part.Ops[0].Transfer
	} else if !t.op.Result.Retryable() {
		*t.op = part.Ops[0] // The session reports how long it took.
	}
	return err
}

// next returns the operation for the next attempt.
func (t *task) next() fsm.Op {
	op := *t.op
	if op.Result = (fsm.Result{}); len(t.prefix)+len(t.pin) == 0 {
		return op
	}
	return fsm.Prefixed(op, slices.Concat(t.prefix, t.pin))
}
