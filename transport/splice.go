package transport

import (
	"bytes"

	"github.com/quorate/quorate/resp"
)

// A transaction may hold commands of the session besides data commands. They
// must run if and only if the transaction does, so they run after it, each into
// its place in the array of replies, which a placeholder has kept.

var placeholder = []byte("+\r\n")

// splice replaces the placeholders in the reply of a transaction, which begins
// at mark, by the replies of its session commands. If the transaction didn't
// run there is nothing to replace.
func (s *Session) splice(mark int, tx *transaction) {
	reply := s.out.Buf[mark:]
	if len(reply) == 0 || reply[0] != '*' || bytes.HasPrefix(reply, []byte("*-1")) {
		return
	}
	rest := append([]byte(nil), reply[resp.HeadLen(reply):]...)
	s.out.Buf = s.out.Buf[:mark]
	s.out.Array(len(tx.queue))
	for i := range tx.queue {
		n := resp.Len(rest)
		if n <= 0 {
			return
		}
		if tx.queue[i].node.Item.Conn != nil {
			s.runQueued(&tx.queue[i])
		} else {
			s.out.Raw(rest[:n])
		}
		rest = rest[n:]
	}
}
