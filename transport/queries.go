package transport

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots/hashslot"
)

// Queries such as FT.SEARCH name no keys, and gather their results from all shards, outside a
// session's normal batches. This file keeps them atomic inside MULTI: it pauses other clients'
// writes or, if the transaction itself writes, runs them in the shard where that is possible. It
// also checks ACLs against an index's key prefixes and the keys that a query finds.
//
// A data command (Handler.Data) runs in a shard's state machine, and a server command
// (Handler.Conn) runs in the session. A query is a server command with an Isolate function, which
// starts the pause and returns the function that ends it. That one fails if the pause has ended
// early, for example because it timed out or a primary changed.

const errQueryWithWrites = "EXECABORT Transaction discarded because a search query cannot be combined with " +
	"writes or scripts. Send them in a pipeline without MULTI"

// isolator returns the Isolate function of a queued command, or nil if none has one.
func (t *transaction) isolator() func(*Session) (func() error, error) {
	for i := range t.queue {
		if c := t.queue[i].node.Item.Conn; c != nil && c.Isolate != nil {
			return c.Isolate
		}
	}
	return nil
}

// executeIsolated runs a transaction with queries. They run after its data commands, like all server
// commands, so nothing may change the data in between.
func (s *Session) executeIsolated(tx transaction) {
	s.settle()
	defer s.tx.clearWatch()
	if slices.ContainsFunc(tx.queue, func(q queuedCommand) bool {
		return q.node.Spec.Access() == command.AccessWrites || q.node.Item.Data != nil && q.node.Spec.Categories()&command.Scripting != 0
	}) {
		if refusal := s.queryInShard(tx.queue); refusal != "" {
			s.Error(refusal)
		} else {
			s.executeTx(tx)
		}
		return
	}
	// If the pause ends early, the replies are dropped. The transaction can then run again, unless
	// it has other server commands, which may have had effects, or watched keys, which its first
	// run has released.
	repeatable := s.tx.watch.group == nil && !slices.ContainsFunc(tx.queue, func(q queuedCommand) bool {
		return q.node.Item.Data == nil && q.node.Item.Conn.Isolate == nil
	})
	// Outside cluster mode, some reads take locks, which would conflict with the pause. They run
	// separately.
	for i, q := range tx.queue {
		switch data := q.node.Item.Data; {
		case data == nil, s.srv.opts.Router.Cluster():
		case data.Reach == fsm.SeesAll: // KEYS and DBSIZE would lock all shards.
			tx.queue[i].node = separately(q.node, -1, nil)
		case data.Logged != nil: // PFCOUNT would lock its keys for writing.
			tx.queue[i].node = separately(q.node, q.slot, q.slots)
		case data.ReadsLinks && data.ByPattern(q.args): // TS.INFO would lock related series.
			tx.queue[i].node = separately(q.node, int(hashslot.Of(q.args[1])), nil)
		}
	}
	began := time.Now()
	loop := dispatch.Loop{Pause: dispatch.Every(10 * time.Millisecond), Stop: s.Context().Done()}
	err := loop.Run(func() dispatch.Verdict {
		end, err := tx.isolator()(s)
		if err != nil {
			return dispatch.Final(err)
		}
		mark := len(s.out.Buf)
		s.executeTx(tx)
		if err = end(); err != nil {
			if s.out.Buf = s.out.Buf[:min(mark, len(s.out.Buf))]; repeatable && time.Since(began) < retry.BudgetTime {
				return dispatch.Failed(err)
			}
		}
		return dispatch.Final(err)
	})
	if err != nil {
		s.Error(err.Error())
	}
}

// queryInShard replaces the queries of a transaction by data commands, which run at their positions
// between its writes. It returns an error reply if that is not possible.
func (s *Session) queryInShard(queue []queuedCommand) (refusal string) {
	for i, q := range queue {
		c := q.node.Item.Conn
		if c == nil || c.Isolate == nil {
			continue
		}
		data := fsm.CommandOf(c.Name)
		if c.InShard == nil || !s.router().Level().Has(data.Level) {
			return errQueryWithWrites
		}
		if err := c.InShard(); err != nil {
			return fmt.Sprintf("EXECABORT Transaction discarded because %s cannot be combined with writes or "+
				"scripts %v. Send them in a pipeline without MULTI", c.Name, err)
		}
		queue[i].node = &Node{Spec: q.node.Spec, Item: Handler{Data: data}}
	}
	return ""
}

// separately makes a read such as KEYS run outside the transaction's batch, like a server command.
// Inside it, the read would try to lock shards or keys, and wait for the transaction's own pause to
// end. slot and across are as in fsm.Op.
func separately(node *Node, slot int, across []uint16) *Node {
	return &Node{Spec: node.Spec, Item: Handler{Conn: &Command{Run: func(s *Session, args [][]byte) {
		g, problem := s.srv.opts.Router.Route(0)
		if g == nil {
			s.Error(problem)
			return
		}
		u := s.newUnit(s.Writer, s.operation(node, args, slot))
		u.Ops[0].Across = across
		if err := g.Do(&u); err != nil {
			s.refuseKeyless(err)
		}
	}}}}
}

// ReadOnly reports whether the client has sent READONLY.
func (s *Session) ReadOnly() bool { return s.readonly }

// InTransaction reports whether the running command is part of EXEC.
func (s *Session) InTransaction() bool { return s.tx.executing }

// MayUsePrefixes reports whether the user may run the current command on all keys with the prefixes,
// for reading and optionally for writing.
func (s *Session) MayUsePrefixes(args [][]byte, prefixes []string, writes bool) bool {
	rules := s.User().Rules()
	return rules.Unlimited() || rules.CoversPrefixes(s.last, args, s.db, prefixes, writes)
}

// PrefixRecheck returns a function that repeats MayUsePrefixes for reading, with the rules that the
// user has by then, and reports whether the user still exists. A query's cursor calls it before
// each use, so that revoking access also affects open cursors. It is safe for concurrent use, even
// after the session has ended.
func (s *Session) PrefixRecheck(args [][]byte) func(prefixes []string) (exists, allowed bool) {
	user, spec, db := s.User(), s.last, s.db
	head := [][]byte{slices.Clone(args[0]), slices.Clone(args[1])} // A rule can name the index.
	return func(prefixes []string) (bool, bool) {
		rules := user.Rules()
		return !user.Gone(), rules.Unlimited() || rules.CoversPrefixes(spec, head, db, prefixes, false)
	}
}

// LogDeniedPrefixes records in ACL LOG that MayUsePrefixes has caused a command to fail.
func (s *Session) LogDeniedPrefixes(prefixes []string) {
	s.LogDeniedKey(strings.Join(prefixes, "* ") + "*")
}

// MayReadKey reports whether the user may read a key that the current command has found.
func (s *Session) MayReadKey(args [][]byte, key string) bool {
	rules := s.User().Rules()
	return rules.Unlimited() || rules.ReadsKey(s.last, args, s.db, []byte(key))
}

// LogDeniedKey records in ACL LOG that MayReadKey has caused a command to fail.
func (s *Session) LogDeniedKey(key string) {
	s.logDenied(security.Key, s.aclContext(), key, s.User().Name, s.currentInfo())
}

var moduleErrorCodes = []string{"TRYAGAIN", "UNCERTAIN", "CLUSTERDOWN", "NOPERM", "OOM", "STALETERM"}

// ModuleError is like Error, for a reply that may lack a code, as those of Redis's modules do. The
// statistics then count it as ERR, because its first word may be the client's own text.
func (s *Session) ModuleError(msg string) {
	if code, _, _ := strings.Cut(msg, " "); slices.Contains(moduleErrorCodes, code) {
		s.Error(msg)
		return
	}
	s.errors++
	s.counts.countError(errorCode([]byte("ERR ")))
	s.Writer.Error(msg)
}
