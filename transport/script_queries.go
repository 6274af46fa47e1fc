package transport

import (
	"strings"

	"github.com/quorate/quorate/fsm"
)

// A Lua script runs inside the replicated state machine, which cannot see a node's subscribers or
// its command table. If the script calls PUBSUB or COMMAND, the client's node computes the reply
// here, and the script runs again with that reply as an input (see package dispatch).

// answerQuery runs a script's call of PUBSUB or COMMAND. The script has checked the user's
// permissions.
func (s *Server) answerQuery(q *fsm.Query) []byte {
	d := s.detachedSession(q.Proto)
	name := strings.ToUpper(string(q.Args[0]))
	node := s.opts.Table.Find([]byte(name))
	if node != nil && len(q.Args) > 1 {
		node = node.Sub(q.Args[1])
	}
	switch {
	case node == nil || node.Item.Conn == nil || name != "PUBSUB" && name != "COMMAND":
		d.Error("ERR Unknown Redis command called from script")
	case !node.Spec.ArityOK(len(q.Args)):
		d.Error("ERR Wrong number of args calling Redis command from script")
	default:
		node.Item.Conn.Run(d, q.Args)
	}
	return d.out.Buf
}
