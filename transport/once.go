package transport

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// ONCE makes it safe to retry a write whose outcome is unknown. The shard stores the reply under an
// ID that the client has chosen, and answers a retry with that reply instead of running it again.
//
// A session treats ONCE id command [arg ...] like the inner command for permissions, routing and
// admission. The state machine gets it in the form described in fsm/cmd_once.go. With MULTI, the ID
// belongs to the transaction, which is sent as a single command.

// Errors of ONCE.
const (
	errOnceNested  = "ERR ONCE inside MULTI is not allowed: use ONCE id MULTI to begin a transaction that runs once"
	errOnceWatch   = "ERR ONCE with WATCH is not allowed: a retry on another connection would not watch the keys"
	errOnceOwn     = "ERR ONCE accepts only write commands and MULTI"
	errOnceKey     = "ERR ONCE needs a command with a key, because the reply is stored in that key's shard"
	errOnceLease   = "ERR ONCE does not accept LEASE commands: after an unknown outcome, send the command again"
	errOnceID      = "ERR the ID for ONCE must be 1 to 256 bytes long"
	errOnceReading = "ERR ONCE does not accept a command whose reply depends on the node that executes it: "
)

const maxOnceID = 256

// once implements ONCE. node is the table entry of ONCE itself.
func (s *Session) once(node *Node, args [][]byte) {
	words := args[2:]
	inner, problem := lookup(s.srv.opts.Table, words)
	if problem != "" {
		s.rejectCall(inner, words, problem)
		s.spoilIfOnceMulti(args)
		return
	}
	begins := isMulti(inner)
	switch {
	case s.tx.open:
		problem = errOnceNested
	case len(args[1]) == 0 || len(args[1]) > maxOnceID:
		problem = errOnceID
	case s.tx.watch.group != nil:
		problem = errOnceWatch
	case begins:
	case isFence(inner): // FENCE wraps a command too. fence handles both wrappers.
		s.fence(inner, words, node, args[1])
		return
	case inner.Item.Data != nil && inner.Spec.Flags.Has(command.NoMulti): // A LEASE write.
		problem = errOnceLease
	case inner.Item.Data == nil, inner.Spec.Access() < command.AccessMayWrite, inner == node:
		problem = errOnceOwn
	case !hasKey(inner, words):
		problem = errOnceKey
	}
	if problem != "" {
		s.rejectCall(inner, words, problem)
		s.spoilIfOnceMulti(args)
		return
	}
	s.last = inner.Spec
	at, ok := s.admit(inner, words)
	switch {
	case !ok:
		s.spoilIfOnceMulti(args)
	case !s.knowsOnce(node, begins):
	case begins:
		id := append([]byte(nil), args[1]...)
		if s.runConn(inner, words); s.tx.open {
			s.tx.once, s.tx.wrapper = id, node
		}
	default:
		s.runData(node, s.onceArgs(args[1], words), at)
	}
}

// spoilIfOnceMulti opens a transaction that cannot succeed, after ONCE with MULTI has been refused.
// Otherwise the commands that the client has pipelined behind it would run individually, and again
// on a retry. The ID may be missing from args.
func (s *Session) spoilIfOnceMulti(args [][]byte) {
	inner, _ := lookup(s.srv.opts.Table, args[min(2, len(args)-1):])
	if inner != nil && isMulti(inner) && !s.auth.mustAuth() && !s.tx.open {
		s.tx.startSpoiled(s.db)
	}
}

func isOnce(n *Node) bool { return n.Item.Data != nil && n.Spec.Name == "ONCE" }

// knowsOnce reports whether all nodes support ONCE, and replies with an error if not. begins means
// that the inner command is MULTI. If the error is LOADING, the client will retry the transaction.
// The commands that it has pipelined are then queued in one that EXEC aborts, so that they do not
// run twice.
func (s *Session) knowsOnce(node *Node, begins bool) bool {
	if err := node.Item.Data.CheckLevel(node.Spec.Name, nil, s.srv.opts.Router.Level()); err != nil {
		refusal := s.srv.levelRefusal(err)
		if s.reject(node, refusal); begins && refusal == errLoading {
			s.tx.startSpoiled(s.db)
		}
		return false
	}
	return true
}

func hasKey(n *Node, args [][]byte) bool {
	var buf [8]int
	keys, _ := n.Spec.AppendKeys(buf[:0], args)
	return len(keys) > 0
}

// onceArgs returns the ONCE command in the form that the state machine expects.
func (s *Session) onceArgs(id []byte, words [][]byte) [][]byte {
	lim := s.srv.opts.Limits
	head := onceHead{proto: s.out.Proto, ttl: lim.OnceTTL.Load(), memory: lim.OnceMemory.Load(), user: s.User().Name}
	if head != s.onceHead {
		s.onceHead, s.onceWord = head, fsm.OnceHead(head.proto, head.ttl, head.memory, head.user)
	}
	return append([][]byte{onceName, id, s.onceWord}, words...)
}

var onceName = []byte("ONCE")

// onceHead holds the parameters that accompany each ONCE. They rarely change.
type onceHead struct {
	proto       int
	ttl, memory int64
	user        string
}

// dependsOnNode reports whether replicas may reply differently to a command, so that ONCE cannot
// store its reply. These commands are reads, which ONCE can contain only within MULTI or FENCE.
func dependsOnNode(n *Node) bool {
	parent := n.Spec.Parent()
	return n.Spec.Name == "DUMP" || parent != nil && parent.Name == "OBJECT"
}
