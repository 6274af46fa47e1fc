package transport

import (
	"bytes"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/resp"
)

// A transaction may hold commands of the session besides data commands. They
// must run if and only if the transaction does, so they run after it, each into
// its place in the array of replies, which a placeholder has kept.

var placeholder = []byte("+\r\n")

// splice replaces the placeholders in the reply of a transaction, which begins
// at mark, by the replies of its session commands. If the transaction didn't
// run there is nothing to replace. If muted, replies stay off until CLIENT REPLY ON.
func (s *Session) splice(mark int, tx *transaction, op *fsm.Op, muted bool) {
	reply := s.out.Buf[mark:]
	if muted {
		s.out.Buf = s.out.Buf[:mark]
		s.discard(true)
	}
	if !ranTx(reply) {
		return
	}
	var rest []byte
	if reply[0] == '*' {
		rest = copyIfRoom(reply[resp.HeadLen(reply):])
	}
	if rest == nil && reply[0] == '*' && !op.Writes() && !muted {
		op.DropReply(&s.out.Writer, mark) // This error means that nothing was executed.
		return
	}
	s.out.Buf = s.out.Buf[:mark]
	s.out.Array(len(tx.queue))
	dropped := rest == nil
	for i := range tx.queue {
		n := resp.Len(rest)
		if n <= 0 && !dropped {
			return
		}
		if tx.queue[i].node.Item.Conn != nil {
			s.runQueued(&tx.queue[i])
		} else {
			s.out.Raw(rest[:n])
		}
		rest = rest[n:]
	}
	if dropped && !muted || s.out.Full {
		s.out.Refuse(mark, fsm.ErrExecutedWithoutReply)
	}
}

// copyIfRoom returns a copy of b, or nil if the process has no memory for it.
func copyIfRoom(b []byte) []byte {
	if n := int64(len(b)); n >= headroom.Asking {
		if !headroom.Take(n) {
			return nil
		}
		defer headroom.Give(n)
	}
	return bytes.Clone(b)
}
