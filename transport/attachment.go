package transport

import (
	"bytes"
	"strconv"

	"github.com/quorate/quorate/internal/pin"
	"github.com/quorate/quorate/resp"
)

// attachment is a stored string that is written to the socket without being copied to the reply
// buffer. This speeds up a GET of a large value. The string is pinned under the shard's lock, so
// that commands that change it work on a copy, and is written after the lock has been released.
//
// The layers between a session and its shard parse, discard and repeat replies. They see a
// placeholder, which is a valid reply that GET never gives. To keep that unambiguous, only a batch
// of a single GET can have an attachment. It must also be the last batch of its round, so that
// nothing else reads the reply buffer before it is written. A round runs the commands that have
// arrived, and then writes their replies.
//
// An attachment counts toward the output limits and the budget for large replies like a copy,
// because it keeps the string in memory if the key changes.
type attachment struct {
	value []byte // pinned; nil if there is no attachment
	at    int    // the position in the reply buffer at which value belongs
}

// bulkOverhead is an upper bound for what RESP adds to a bulk string, in bytes.
const bulkOverhead = 32

// Attach implements resp.Attacher.
func (a *attachment) Attach(w *resp.Writer, value []byte) bool {
	if w.Most > 0 && len(value)+bulkOverhead > w.Most {
		// The reply is too large to be produced before the session has reserved memory for it
		// (large_replies.go).
		return false
	}
	a.release() // An earlier run of the same read may have attached a value.
	pin.Add(value)
	a.value = value
	w.Raw(placeholder)
	return true
}

// settle replaces the placeholder at mark with the framing of the string. It drops the attachment
// if the batch has failed or has ended with another reply.
func (a *attachment) settle(out *resp.Writer, mark int, err error) {
	if err != nil || !bytes.Equal(out.Buf[mark:], placeholder) {
		a.release()
		return
	}
	out.Buf = strconv.AppendInt(append(out.Buf[:mark], '$'), int64(len(a.value)), 10)
	out.Buf = append(out.Buf, "\r\n\r\n"...)
	a.at = len(out.Buf) - len("\r\n")
}

// release drops the attachment, if there is one.
func (a *attachment) release() {
	if a.value != nil {
		pin.Remove(a.value)
		*a = attachment{}
	}
}

// finishRound runs the last batch of a round and writes the replies. It returns false if the
// session must end.
func (s *Session) finishRound() bool {
	if s.batch.isSingleGet() && !s.out.Discard && isSocket(s.conn) {
		s.out.Attacher = &s.out.attached
	}
	alive := s.flush()
	if s.out.Attacher = nil; !alive && s.mayResendAll() {
		return false
	}
	s.checkPipeline()
	return s.write()
}
