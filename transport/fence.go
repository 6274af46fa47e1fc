package transport

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/security"
)

// FENCE runs a command or transaction only if the client still holds a lease, an expiring lock that
// is identified by a key and a token. A client that has lost its lease without noticing thus cannot
// write. The shard checks the token (fsm/cmd_fence.go), and this file is the session's side.
//
// A session checks FENCE key token [ATTACH] command in two parts. Permissions apply separately to the
// lease and to the command. Routing and all other checks apply to the whole, which is a write.
//
// With ATTACH, the written keys are deleted when the lease ends. FENCE may itself be wrapped in
// ONCE, which stores the reply under an ID, so that a retry gets that reply instead of running
// again.

const (
	errFenceNested = "ERR FENCE inside MULTI is not allowed: use FENCE key token MULTI to begin a fenced transaction"
	errFenceWatch  = "ERR FENCE with WATCH is not allowed: use a fenced script to check a condition"
)

var multiName = []byte("MULTI")

func isFence(n *Node) bool { return n.Item.Data != nil && n.Spec.Name == "FENCE" }

func isMulti(n *Node) bool {
	return n.Item.Conn != nil && n.Spec.Name == "MULTI" && n.Spec.Parent() == nil
}

// fence implements FENCE. once is the table entry of an enclosing ONCE with the given ID, or nil.
func (s *Session) fence(node *Node, args [][]byte, once *Node, id []byte) {
	head := fsm.FenceLength(args)
	words := args[head:]
	inner, problem := lookup(s.srv.opts.Table, words)
	switch {
	case s.auth.mustAuth():
		problem = errNoAuth
	case problem != "":
	case s.tx.open:
		problem = errFenceNested
	case !isMulti(inner):
		problem = s.checkFenced(inner, words, once != nil)
	case s.tx.watch.group != nil:
		problem = errFenceWatch
	}
	if problem == "" {
		if r := s.denied(s.User(), inner, words, s.db, s.aclContext()); r != security.Allowed {
			problem = errNoPerm(r, inner.Spec)
		}
	}
	if problem != "" {
		s.rejectCall(node, args, problem)
		return
	}
	at, ok := s.admit(node, args)
	switch {
	case !ok:
		s.spoilIfMulti(args)
	case isMulti(inner):
		fence := make([][]byte, head)
		for i := range fence {
			fence[i] = bytes.Clone(args[i])
		}
		id = bytes.Clone(id)
		s.runConn(inner, words)
		s.tx.fence, s.tx.fenceNode, s.tx.slot = fence, node, at.slot
		s.tx.once, s.tx.wrapper = id, cmp.Or(once, node)
	case once != nil:
		s.runData(once, s.onceArgs(id, args), s.reachingAnyKey(inner, at))
	default:
		s.runData(node, args, s.reachingAnyKey(inner, at))
	}
}

// rejectCall is reject for a command that may be FENCE or ONCE. node may be nil.
func (s *Session) rejectCall(node *Node, args [][]byte, problem string) {
	if s.reject(node, problem); node != nil && isFence(node) {
		s.spoilIfMulti(args)
	} else if node != nil && isOnce(node) {
		s.spoilIfOnceMulti(args)
	}
}

// spoilIfMulti opens a transaction that cannot succeed, after FENCE with MULTI has been refused.
// Otherwise the commands that the client has pipelined behind it would run without the fence.
func (s *Session) spoilIfMulti(args [][]byte) {
	inner, _ := lookup(s.srv.opts.Table, args[min(fsm.FenceLength(args), len(args)-1):])
	begins := inner != nil && isMulti(inner)
	if inner == nil || inner.Item.Data != nil && fsm.Wraps(inner.Item.Data) { // The FENCE is malformed.
		begins = bytes.EqualFold(args[len(args)-1], multiName)
	}
	if begins && !s.auth.mustAuth() && !s.tx.open {
		s.tx.startSpoiled(s.db)
	}
}

// checkFenced returns the error reply for a command that cannot be fenced, or "". stored means that
// ONCE will store its reply.
func (s *Session) checkFenced(n *Node, args [][]byte, stored bool) string {
	d := n.Item.Data
	switch {
	case d == nil:
		return fsm.ErrFenceCommand
	case stored && dependsOnNode(n):
		return errOnceReading + n.Spec.FullName()
	}
	if err := d.CheckLevel(n.Spec.FullName(), args, s.router().Level()); err != nil {
		return s.srv.levelRefusal(err)
	}
	return fsm.CheckFenced(d, args)
}

// reachingAnyKey lets a fenced script use undeclared keys in a cluster, like any other script.
func (s *Session) reachingAnyKey(inner *Node, at slotLocation) slotLocation {
	if at.group != nil && inner.Item.Data.RunsScript() {
		if cross := s.crossGroups(); cross != nil {
			at.group = cross
		}
	}
	return at
}

// leaseOnly returns the arguments of FENCE with the lease as their only key, for checking
// permissions on the lease alone. MULTI stands in for the command, because it has no keys.
func leaseOnly(args [][]byte) [][]byte { return append(slices.Clip(args[:3]), multiName) }

// Unwrap returns what a user must be permitted to run for a call: the call itself, or the parts of
// ONCE and FENCE. It omits a part that names no valid command. ACL DRYRUN uses it.
func (s *Server) Unwrap(node *Node, args [][]byte) iter.Seq2[*Node, [][]byte] {
	return func(yield func(*Node, [][]byte) bool) {
		for problem := ""; problem == ""; node, problem = lookup(s.opts.Table, args) {
			switch {
			case isFence(node):
				if !yield(node, leaseOnly(args)) {
					return
				}
				args = args[fsm.FenceLength(args):]
			case node.Item.Data != nil && fsm.Wraps(node.Item.Data):
				args = args[2:]
			default:
				yield(node, args)
				return
			}
		}
	}
}
