package follow

import (
	"bytes"
	"errors"

	"github.com/quorate/quorate/resp"
)

// eachReply calls visit with the reply to each command of an entry. replies is an array whose first
// element belongs to no command and is skipped.
func eachReply(replies []byte, visit func(i int, reply []byte)) {
	rest := replies[resp.HeadLen(replies):]
	for i := -1; ; i++ {
		n := resp.Len(rest)
		if n == 0 {
			return
		}
		if i >= 0 {
			visit(i, rest[:n])
		}
		rest = rest[n:]
	}
}

// firstError returns the first reply that is an error.
func firstError(replies []byte) (err error) {
	eachReply(replies, func(_ int, r []byte) {
		if r[0] == '-' && err == nil {
			err = errors.New(string(bytes.TrimSpace(r[1:])))
		}
	})
	return err
}
