package transport

import (
	"bytes"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/security"
)

// A session, which serves one client connection, turns each data command into an operation
// (fsm.Op), and passes them in batches (fsm.Unit) to the shards that have their keys. This file is
// the session's side of the contract with shards: how it describes a client's commands to them, and
// what it requires of their replies.

// fillOp completes an operation that has its arguments, database and slots.
func (s *Session) fillOp(op *fsm.Op, node *Node, user *security.User) {
	op.Cmd, op.NoTouch = node.Item.Data.For(op.Args), s.leavesAlone(node)
	if s.tracking != nil {
		op.Before = s.trackKeys(node, op.Args)
	}
	op.Nested, op.RunAs = s.nestedOf(node), s.runAs(user, node)
}

// operation returns a data command of the current user, in the current database.
func (s *Session) operation(node *Node, args [][]byte, slot int) fsm.Op {
	op := fsm.Op{Args: args, DB: s.db, Slot: slot}
	s.fillOp(&op, node, s.User())
	return op
}

// newUnit returns a batch that runs on the client's behalf. Unlike the session's main batch, it is
// not dropped if the client disconnects (abandoned.go), because one command may need several such
// batches.
func (s *Session) newUnit(reply *resp.Writer, ops ...fsm.Op) fsm.Unit {
	return fsm.Unit{Ops: ops, Reply: reply, Client: s.id, Nearby: s.readonly,
		Withdrawn: s.withdraws, AnswerQuery: s.srv.answerQuery}
}

// complete retries the operations of a batch that run has not completed. Their replies begin at mark.
// In cluster mode, one that needs keys of other shards becomes a cross-shard transaction.
func (s *Session) complete(u *fsm.Unit, mark int, run func(*fsm.Unit) error) {
	target := dispatch.Target{Run: run, Refusal: s.refusalOf}
	if cross := s.crossGroups(); cross != nil && s.router().Cluster() {
		target.Across = cross.Do
	}
	dispatch.Complete(u, mark, target)
}

// refusalOf returns the reply to an operation for which its shard has returned an error.
func (s *Session) refusalOf(op *fsm.Op, err error) string {
	router := s.router()
	return replyFor(err, router.Cluster(), func() string { return router.Redirect(op.Slot) })
}

// refuse replies to a command of a batch that has failed as a whole.
func (s *Session) refuse(err error, slot int) {
	if s.refusesPipeline(err) {
		s.Error(s.pipeline.refusal())
	} else {
		s.Error(s.refusalOf(&fsm.Op{Slot: slot}, err))
	}
}

// refuseKeyless is like refuse, for a command that cannot be redirected.
func (s *Session) refuseKeyless(err error) {
	if s.refusesPipeline(err) {
		s.Error(s.pipeline.refusal())
	} else {
		s.Error(ErrorReply(err))
	}
}

// verifyReplies closes the connection unless the replies after mark are exactly one for each
// operation. Otherwise the client would take later replies for those of other commands.
func (s *Session) verifyReplies(u *fsm.Unit, mark int) {
	for i := range u.Ops {
		if u.Ops[i].Result.Status == fsm.Panicked {
			s.kill() // See panics.go.
		}
	}
	// An attached value is the whole reply to a single GET, and is not in the buffer.
	if !s.out.Discard && s.out.attached.value == nil && !s.killed.Load() && !repliesMatch(u, mark) {
		s.srv.log.Error("closing client: its replies do not match its commands; please report this bug",
			"client", s.addr, "commands", len(u.Ops))
		s.kill()
	}
}

func repliesMatch(u *fsm.Unit, mark int) bool {
	for i, reply := range u.Replies(mark) {
		// A connection command (Op.Raw) can have several replies.
		if len(reply) == 0 || resp.Len(reply) != len(reply) && !bytes.Equal(reply, u.Ops[i].Raw) {
			return false
		}
	}
	return len(u.Ops) > 0 || len(u.Reply.Buf) == mark
}
