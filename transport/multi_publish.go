package transport

import (
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
)

// This file makes messages that are published inside MULTI arrive in the order of the commits.
// Connection commands, which the session runs instead of a shard, normally leave a placeholder in
// the transaction and run after it (splice.go). For PUBLISH that is too late: the message of a
// later transaction could overtake it. So in a transaction that writes, it becomes an operation
// that the shard runs at the commit. Its receivers are counted just before, because one may
// unsubscribe as soon as it has the message.

// publishAtCommit replaces the placeholders of PUBLISH and SPUBLISH in op by such operations. It
// leaves them if the feature level is too low for those operations, or if another region may run
// the transaction, because that region's level is not known. It also leaves them if they must run
// after an earlier connection command (changesReceivers).
func (s *Session) publishAtCommit(tx *transaction, op *fsm.Op) {
	srv := s.srv
	if !op.Writes() || s.role.Has(RefusesWrites) || !srv.opts.Router.Level().Has(rules.OrderedMessages) ||
		srv.opts.SharesWrites != nil && srv.opts.SharesWrites() ||
		slices.ContainsFunc(tx.queue, changesReceivers) {
		return
	}
	limit := srv.messageLimit()
	for i := range tx.queue {
		q := &tx.queue[i]
		shard := q.node.Spec.Name == "SPUBLISH"
		if q.node.Item.Conn == nil || !shard && q.node.Spec.Name != "PUBLISH" {
			continue
		}
		// A command that will be refused keeps its placeholder, and gets its error later.
		if len(q.args[1])+len(q.args[2]) > limit || shard && srv.slotProblem(q.args[1:2]) != "" ||
			s.User().Rules().Check(q.node.Spec, q.args, s.db).Reason != security.Allowed {
			continue
		}
		op.Tx[i] = fsm.PublishStep(shard, q.args[1], q.args[2])
		q.published, q.receivers = true, s.receivers(shard, q.args[1])
	}
}

// changesReceivers reports whether a queued command may change who gets, or may send, a later
// message of the same transaction.
func changesReceivers(q queuedCommand) bool {
	if parent := q.node.Spec.Parent(); parent != nil {
		return parent.Name == "ACL"
	}
	switch q.node.Spec.Name {
	case "SUBSCRIBE", "PSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "AUTH", "HELLO":
		return true
	}
	return false
}

// receivers returns how many clients would get a message on a channel.
func (s *Session) receivers(shard bool, channel []byte) int64 {
	hub, d := &s.srv.hub, s.srv.orderedDelivery()
	remote := d != nil && d.Wanted()
	switch {
	case shard && remote:
		return hub.subscribers(shardChannels, channel) + s.others.counts("PUBSUB SHARDNUMSUB", [][]byte{nil, nil, channel}, 1)[0]
	case shard:
		return hub.subscribers(shardChannels, channel)
	case remote:
		return hub.receivers(channel) + s.others.count("PUBLISH", [][]byte{nil, channel})
	}
	return hub.receivers(channel)
}

// replyPublished completes a command whose message was published at the commit.
func (s *Session) replyPublished(q *queuedCommand) {
	if q.node.Spec.Name == "PUBLISH" {
		s.srv.feedMessage(s.db, q.args)
	}
	s.Int(q.receivers)
}
