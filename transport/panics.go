package transport

import (
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/store/fault"
)

// A session survives two kinds of panic; package panics has the rule. Both close the connection
// without a reply: commands of the pipeline may have taken effect, and a closed connection is how
// every client learns that an outcome is unknown.
//
// The first is a panic in the parser, which changes only the session's own input.
//
// The second is a panic in a read. A shard recovers from it itself, possibly on another node, and
// replaces the replies of the whole batch with an error (fsm.Panicked). That error would be false
// for a command such as SELECT in the same batch, so verifyReplies closes the connection.

// parse is input.next. If ok is false, the parser has panicked, and the session must end.
func (s *Session) parse(lim frameLimits) (args [][]byte, more bool, problem string, ok bool) {
	defer func() {
		if v := recover(); v != nil {
			panics.Report(v, "in", "the parser", "client", s.addr)
			s.kill()
		}
	}()
	args, more, problem = s.in.next(lim)
	fault.Panic("client: in the parser", s.in.sent)
	return args, more, problem, true
}
