package transport

import (
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// A session treats ONCE id command [arg ...] like the inner command for permissions, routing and
// admission. The state machine gets it in the form described in fsm/cmd_once.go. With MULTI, the ID
// belongs to the transaction, which is sent as a single command.

// Errors of ONCE.
const (
	errOnceNested  = "ERR ONCE inside MULTI is not allowed: use ONCE id MULTI to begin a transaction that runs once"
	errOnceWatch   = "ERR ONCE with WATCH is not allowed: a retry on another connection would not watch the keys"
	errOnceOwn     = "ERR ONCE accepts only write commands and MULTI"
	errOnceKey     = "ERR ONCE needs a command with a key, because the reply is stored in that key's shard"
	errOnceID      = "ERR the ID for ONCE must be 1 to 256 bytes long"
	errOnceReading = "ERR ONCE does not accept a command whose reply depends on the node that executes it: "
)

const maxOnceID = 256

// once implements ONCE. node is the table entry of ONCE itself.
func (s *Session) once(node *Node, args [][]byte) {
	words := args[2:]
	inner, problem := lookup(s.srv.opts.Table, words)
	if problem != "" {
		s.reject(inner, problem)
		return
	}
	begins := inner.Item.Conn != nil && inner.Spec.Name == "MULTI" && inner.Spec.Parent() == nil
	switch {
	case s.tx.open:
		problem = errOnceNested
	case len(args[1]) == 0 || len(args[1]) > maxOnceID:
		problem = errOnceID
	case s.watch.group != nil:
		problem = errOnceWatch
	case begins:
	case inner.Item.Data == nil, inner.Spec.Access() < command.AccessMayWrite, inner == node:
		problem = errOnceOwn
	case !hasKey(inner, words):
		problem = errOnceKey
	}
	if problem != "" {
		s.reject(inner, problem)
		return
	}
	s.last = inner.Spec
	at, ok := s.admit(inner, words)
	switch {
	case !ok:
	case !s.knowsOnce(node):
	case begins:
		id := append([]byte(nil), args[1]...)
		if s.runConn(inner, words); s.tx.open {
			s.tx.once = id
		}
	default:
		s.runData(node, s.carried(args[1], words), at)
	}
}

// knowsOnce reports whether all nodes support ONCE, and replies with an error if not.
func (s *Session) knowsOnce(node *Node) bool {
	if err := node.Item.Data.CheckLevel(node.Spec.Name, nil, s.srv.opts.Router.Level()); err != nil {
		s.reject(node, "ERR "+err.Error())
		return false
	}
	return true
}

func hasKey(n *Node, args [][]byte) bool {
	var buf [8]int
	keys, _ := n.Spec.AppendKeys(buf[:0], args)
	return len(keys) > 0
}

// carried returns the arguments that the state machine gets.
func (s *Session) carried(id []byte, words [][]byte) [][]byte {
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

// carriedTx is like carried for a transaction. It returns an error reply if ONCE cannot run it.
func (s *Session) carriedTx(tx *transaction) (args [][]byte, problem string) {
	words, keys := [][]byte{[]byte("EXEC")}, false
	for i := range tx.queue {
		q := &tx.queue[i]
		switch parent := q.node.Spec.Parent(); {
		case q.node.Item.Data == nil:
			return nil, errOnceOwn
		case q.node.Spec.Name == "DUMP", parent != nil && parent.Name == "OBJECT":
			return nil, errOnceReading + q.node.Spec.FullName()
		}
		keys = keys || hasKey(q.node, q.args)
		words = append(append(words, strconv.AppendInt(nil, int64(len(q.args)), 10)), q.args...)
	}
	if !keys {
		return nil, errOnceKey
	}
	return s.carried(tx.once, words), ""
}

// executeOnce runs a transaction that has an ID.
func (s *Session) executeOnce(tx *transaction) {
	args, problem := s.carriedTx(tx)
	at := slotLocation{slot: tx.slot, slots: tx.slots}
	if problem == "" {
		at.group, at.stale, problem = s.txGroup(tx)
	}
	if problem != "" {
		s.Error(problem)
		return
	}
	for i := range tx.queue {
		if reply := s.deniedReply(s.User(), &tx.queue[i], s.db); reply != nil {
			s.Raw(reply)
			return
		}
	}
	if s.monitored() {
		s.showTx(tx, s.db)
	}
	// The reply comes from the batch, not from the side buffer.
	s.endSide()
	s.addCommand(s.srv.opts.Table.Find([]byte("ONCE")), args, &at)
	s.beginSide()
}
