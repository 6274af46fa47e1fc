package follow

import (
	"bytes"
	"errors"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// This file finds failures among the commands that were replicated from an external server. Many of
// them run in one Raft entry, which commits even if some fail. Only their RESP replies reveal that
// the local data may now differ from that server's.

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

// failureIn returns the reason if a reply reports that a command has failed, for some or all of its
// items. Otherwise, it returns "".
func failureIn(op *fsm.Op, reply []byte) string {
	if reply[0] == '*' && !op.Cmd.RunsScript() { // A script may return any array.
		reply = reply[resp.HeadLen(reply):]
	}
	cuckoo := op.Cmd.Name == "CF.INSERT" || op.Cmd.Name == "CF.INSERTNX"
	for n := resp.Len(reply); n > 0; n = resp.Len(reply) {
		switch {
		case reply[0] == '-':
			return string(bytes.TrimSpace(reply[1:n]))
		case cuckoo && string(reply[:n]) == ":-1\r\n":
			return "the filter is full"
		}
		reply = reply[n:]
	}
	return ""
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
