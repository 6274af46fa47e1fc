package fsm

import (
	"bytes"

	"github.com/quorate/quorate/resp"
)

// This file answers operations that have run, but whose replies do not fit into the memory of the
// client's node. Each long reply becomes an error that says so (Op.DropReply). The client keeps its
// connection and its other replies.

// shortReply is the length in bytes up to which replacing a reply would gain little.
const shortReply = 256

// droppable reports whether the error of DropReply may take the place of a reply to o.
func (o *Op) droppable(reply []byte) bool {
	return len(reply) > shortReply && reply[0] != '-' && o.Raw == nil
}

// Relay answers operation i with a reply from another buffer. The caller counts it if it is an error.
func (u *Unit) Relay(i int, reply []byte) {
	w, wasFull := u.Reply, u.Reply.Full
	u.BeginReply(i)
	if w.Raw(reply); w.Full && !wasFull && u.Ops[i].droppable(reply) {
		u.Ops[i].DropReply(w, len(w.Buf))
	}
}

// RelayAll appends the replies that another node has sent. TakeResults and EndAt must precede it.
func (u *Unit) RelayAll(replies []byte) {
	w, wasFull := u.Reply, u.Reply.Full
	if w.Raw(replies); w.Full && !wasFull {
		u.keepShortReplies(len(w.Buf), replies)
	}
}

// DropLongReplies replaces the long replies of the batch, which begin at mark, and frees their memory.
func (u *Unit) DropLongReplies(mark int) { u.keepShortReplies(mark, u.Reply.Buf[mark:]) }

// keepShortReplies writes the batch's replies to a new buffer, in which they begin at mark.
func (u *Unit) keepShortReplies(mark int, replies []byte) {
	w, source := u.Reply, &Unit{Ops: u.Ops, Ran: u.Ran, Reply: &resp.Writer{Buf: replies}}
	for i := range u.Ops {
		u.Ops[i].replyAt = max(u.Ops[i].replyAt-mark, 0)
	}
	w.Rewind(mark, w.Errors)
	w.Buf = bytes.Clone(w.Buf)
	for i, reply := range source.Replies(0) {
		if u.BeginReply(i); u.Ops[i].droppable(reply) {
			w.Error(u.Ops[i].noReply())
		} else {
			w.Raw(reply)
		}
	}
}
