package transport

import (
	"bytes"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/slots/hashslot"
)

// run resolves one command and either runs it, puts it into the unit or queues
// it in the transaction.
func (s *Session) run(args [][]byte) {
	s.processed++
	s.commands++
	if len(s.batch.unit.Ops) == 0 {
		s.batch.rules = s.User().Rules()
	}
	mute := s.skipNext
	if mute {
		s.skipNext = false
		s.flush()
		s.discard(true)
	}
	s.resolve(args)
	if s.tracking != nil && s.tracking.caching && !s.tx.open && !isClientCommand(s.last) {
		s.tracking.caching = false // it was for one command, or one transaction
	}
	if mute {
		s.flush()
		s.discard(s.replyOff)
	}
}

// discard drops replies from now on, or stops doing so.
func (s *Session) discard(on bool) { s.out.Discard, s.batch.side.Discard = on, on }

func (s *Session) resolve(args [][]byte) {
	node, problem := lookup(s.srv.opts.Table, args)
	if s.srv.opts.Table.Renamed() {
		s.in.sent = nil // args can have another name now
	}
	if s.in.oversized != nil {
		s.refuseOversized(node)
		return
	}
	if problem != "" {
		if node == nil && attack(args[0]) {
			s.srv.log.Warn("closing client that speaks HTTP", "client", s.addr)
			s.flush()
			s.killed.Store(true) // Redis doesn't even send the replies before it
			return
		}
		s.rejectCall(node, args, problem)
		return
	}
	spec := node.Spec
	s.before, s.last = s.last, spec
	if s.pipeline.refusing() {
		s.reject(node, s.pipeline.refusal())
		return
	}
	if isOnce(node) {
		s.once(node, args)
		return
	}
	if isFence(node) {
		s.fence(node, args, nil, nil)
		return
	}
	if node == s.admitted.node && !s.tx.open {
		s.addCommand(node, args, &s.admitted.at)
		return
	}
	at, ok := s.admit(node, args)
	switch {
	case !ok:
	case node.Item.Conn == nil:
		s.runData(node, args, at)
	case s.tx.open && queued(node):
		s.enqueue(node, args, &slotLocation{slot: -1})
	default:
		s.runConn(node, args)
	}
}

// refusesLoading reports whether a command has to wait until the node has loaded its
// data. In cluster mode one with keys is sent to its slot's group first.
func (s *Session) refusesLoading(node *Node) bool {
	if !s.findsLoading() {
		return false
	}
	spec := node.Spec
	if spec.Flags.Has(command.Loading) {
		return spec.Name == "EXEC" && spec.Parent() == nil && s.tx.open && s.tx.slot < 0 && s.tx.needsData()
	}
	redirects := len(spec.Keys) > 0 || spec.Extract != nil || node.Item.Conn != nil && node.Item.Conn.Redirects
	return !s.srv.opts.Router.Cluster() || !redirects
}

// attack reports whether the command is the first line of an HTTP request that
// a browser was tricked into sending; Redis closes on both words.
func attack(name []byte) bool {
	return bytes.EqualFold(name, []byte("post")) || bytes.EqualFold(name, []byte("host:"))
}

// reject replies an error to a command that isn't run, and spoils the
// transaction it should have been part of.
func (s *Session) reject(node *Node, msg string) {
	if node != nil && node.Spec.Name == "EXEC" && node.Spec.Parent() == nil {
		s.flush()
		s.tx.discard()
		if len(msg) > 4 && msg[:4] == "ERR " {
			msg = msg[4:]
		}
		msg = "EXECABORT Transaction discarded because of: " + msg
	} else if s.tx.open {
		s.tx.spoiled = true
	}
	if node != nil {
		s.report.observeFailure(node.Spec, false)
	}
	s.replyInOrder(func() { s.Error(msg) })
}

// runConn runs a command of the session itself.
func (s *Session) runConn(node *Node, args [][]byte) {
	c := node.Item.Conn
	s.admitted.forget()
	if !c.Pure {
		if !s.flush() {
			return
		}
		if s.pipeline.refusing() {
			s.reject(node, s.pipeline.refusal())
			return
		}
		if node.Spec.Access() != command.AccessReads {
			s.noteEffect(time.Now())
		}
	}
	s.beginSide()
	s.timed(node.Spec, args, func() {
		s.sized(node.Spec, args, func() { s.observed(node.Spec, func() { c.Run(s, args) }) })
	})
	s.endSide()
	if s.monitored() {
		s.show(node.Spec, args, s.db)
	}
}

// runData puts a data command into the unit of its group, or queues it.
func (s *Session) runData(node *Node, args [][]byte, at slotLocation) {
	router := s.srv.opts.Router
	cluster := router.Cluster()
	switch {
	case s.tx.open && cluster:
		s.enqueueIn(node, args, &at)
		return
	case s.tx.open:
		s.enqueue(node, args, &at)
		return
	case !cluster:
		var problem string
		if at.group, problem = router.Route(0); at.group == nil {
			s.reject(node, problem)
			return
		}
		at.stale = s.readsHere(node.Item.Data)
	}
	if s.monitored() {
		s.show(node.Spec, args, s.db)
	} else if !cluster {
		s.cacheAdmission(node, &at)
	}
	if at.group == nil {
		s.keyless(node, args)
		return
	}
	s.addCommand(node, args, &at)
}

// route returns the group for a slot, and whether it is only a local replica
// that this session has agreed to read from.
func (s *Session) route(slot int, reads bool) (g Group, stale bool, redirect string) {
	g, redirect = s.router().Route(slot)
	if g != nil {
		return g, false, ""
	}
	if s.readonly && reads {
		if loading := s.srv.opts.Loading; loading != nil && loading(slot) {
			return nil, false, errLoading
		}
		replica := s.srv.opts.Replica
		if replica == nil {
			replica = s.srv.opts.Router.Local
		}
		if local := replica(slot); local != nil {
			return local, true, ""
		}
	}
	return nil, false, redirect
}

// keySlot returns the slot of a command's keys, -1 if it has none, or an error.
func keySlot(spec *command.Spec, args [][]byte) (int, string) {
	var buf [16]int
	keys, ok := spec.AppendKeys(buf[:0], args)
	if !ok {
		// The handler will say what is wrong with the arguments; it touches no key then.
		if len(keys) == 0 {
			return -1, ""
		}
	}
	slot := -1
	for _, k := range keys {
		switch of := int(hashslot.Of(args[k])); slot {
		case -1, of:
			slot = of
		default:
			return slot, errCrossSlot
		}
	}
	return slot, ""
}
