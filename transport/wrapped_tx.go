package transport

import (
	"slices"
	"strconv"
)

// "ONCE id MULTI" starts a transaction that a retry does not run again, and "FENCE key token MULTI"
// one that runs only while the client holds a lease. The shard must check these conditions for the
// whole transaction, so EXEC sends it as a single command (fsm/wrapped.go).

// wrapTx returns that command, or an error reply if the transaction cannot be wrapped. n is the
// number of words in the command that follows it:
//
//	[ONCE id parameters] [FENCE key token ...] EXEC n command [arg ...] n command [arg ...] ...
func (s *Session) wrapTx(tx *transaction) (args [][]byte, problem string) {
	words, keys := append(slices.Clone(tx.fence), []byte("EXEC")), tx.fence != nil
	for i := range tx.queue {
		q := &tx.queue[i]
		switch {
		case tx.fence != nil:
			if problem = s.checkFenced(q.node, q.args, tx.once != nil); problem != "" {
				problem += " (the transaction was discarded because of '" + q.node.Spec.FullName() + "')"
			}
		case q.node.Item.Data == nil:
			problem = errOnceOwn
		case dependsOnNode(q.node):
			problem = errOnceReading + q.node.Spec.FullName()
		}
		if problem != "" {
			return nil, problem
		}
		keys = keys || hasKey(q.node, q.args)
		words = append(append(words, strconv.AppendInt(nil, int64(len(q.args)), 10)), q.args...)
	}
	switch {
	case !keys:
		return nil, errOnceKey
	case tx.once == nil:
		return words, ""
	}
	return s.onceArgs(tx.once, words), ""
}

// executeWrapped runs a transaction that has an ID or a fence.
func (s *Session) executeWrapped(tx *transaction) {
	args, problem := s.wrapTx(tx)
	whole := *tx
	if tx.fence != nil { // For routing and permissions, the fence counts as one more write.
		fence := queuedCommand{node: tx.fenceNode, args: leaseOnly(tx.fence), slot: -1}
		whole.queue = append(slices.Clip(tx.queue), fence)
	}
	at := slotLocation{slot: tx.slot, slots: tx.slots}
	if problem == "" {
		at.group, at.stale, problem = s.txGroup(&whole)
	}
	if problem != "" {
		s.Error(problem)
		return
	}
	for i := range whole.queue {
		if reply := s.deniedReply(s.User(), &whole.queue[i], s.db); reply != nil {
			s.Raw(reply)
			return
		}
	}
	if s.monitored() {
		s.showTx(tx, s.db)
	}
	// EXEC is a connection command, whose reply would wait in the batch's side buffer. Here, the
	// shard produces the reply, so the command joins the batch like a data command.
	s.endSide()
	s.addCommand(tx.wrapper, args, &at)
	s.beginSide()
}
