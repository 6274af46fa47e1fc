package transport

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

func transactionCommands() []*Command {
	const flags = command.NoScript | command.Loading | command.Stale
	spec := func(name string, arity int, flags command.Flags, since, summary, complexity string) command.Spec {
		return command.Spec{Name: name, Arity: arity, Flags: flags, ACL: command.Transaction, Group: "transactions",
			Since: since, Summary: summary, Complexity: complexity}
	}
	watch := spec("WATCH", -2, flags|command.Fast|command.AllowBusy, "2.2.0",
		"Watches keys, so that the next transaction runs only if none of them has changed.", "O(1) for every key.")
	watch.Keys, watch.Syntax = command.AllArgs(command.KeyRO), "key [key ...]"
	watch.Differs = "After a change of primary, `EXEC` returns null, because the new primary " +
		"cannot know whether the watched keys changed."
	return []*Command{
		{Run: multi, Pure: true, Spec: spec("MULTI", 1, flags|command.Fast|command.AllowBusy, "1.2.0",
			"Starts a transaction. Commands are queued until EXEC.", "O(1)").Differing(
			"Server and connection commands keep their position in the reply of " +
				"`EXEC`, but take effect after the transaction's data commands. If the transaction " +
				"writes, `PUBLISH` and `SPUBLISH` take effect at their position, unless it also " +
				"changes subscriptions or users, or another region accepts writes.")},
		// EXEC decides itself whether it must wait for the batch before it.
		{Run: execTx, Pure: true, Spec: spec("EXEC", 1, flags|command.SkipSlowlog, "1.2.0",
			"Atomically executes the queued commands of a transaction.", "Depends on commands in the transaction")},
		{Run: discard, Spec: spec("DISCARD", 1, flags|command.Fast|command.AllowBusy, "2.0.0",
			"Discards the queued commands of a transaction.", "O(N), when N is the number of queued commands")},
		{Run: watchKeys, Spec: watch},
		{Run: unwatchKeys, Spec: spec("UNWATCH", 1, flags|command.Fast|command.AllowBusy, "2.2.0",
			"Stops watching all keys.", "O(1)")},
	}
}

// queued reports whether MULTI queues a command. Only a few commands that control the transaction
// or connection run immediately. Subcommands with the same names, such as SLOWLOG RESET, are
// queued.
func queued(n *Node) bool {
	if n.Item.Conn == nil || n.Spec.Parent() != nil {
		return true
	}
	switch n.Spec.Name {
	case "EXEC", "DISCARD", "MULTI", "WATCH", "QUIT", "RESET":
		return false
	}
	return true
}

// enqueue adds a command to the transaction and answers QUEUED.
func (s *Session) enqueue(node *Node, args [][]byte, at *slotLocation) {
	switch err := s.tx.add(node, args, at); {
	case errors.Is(err, errInputMemory):
		s.reject(node, errClientState)
	case err != nil:
		s.evict(overInput, err.Error())
	default:
		s.replyInOrder(func() { s.Simple("QUEUED") })
	}
}

// enqueueIn is enqueue in cluster mode, where a transaction has one slot, or slots of one shard.
func (s *Session) enqueueIn(node *Node, args [][]byte, at *slotLocation) {
	if at.slot < 0 && len(s.srv.opts.Router.Led()) > 1 {
		s.reject(node, errKeylessTx)
		return
	}
	s.tx.useSlots(at, s.mayCross)
	s.enqueue(node, args, at)
}

// multi implements MULTI.
func multi(s *Session, args [][]byte) {
	if s.tx.open {
		s.Error(errNested)
		return
	}
	s.tx.start(s.db)
	s.OK()
}

// discard implements DISCARD.
func discard(s *Session, args [][]byte) {
	if !s.tx.open {
		s.Error(errNoMultiDisc)
		return
	}
	s.tx.discard()
	s.OK()
}

// unwatchKeys implements UNWATCH.
func unwatchKeys(s *Session, args [][]byte) {
	s.tx.clearWatch()
	s.OK()
}

// watchKeys implements WATCH key [key ...].
func watchKeys(s *Session, args [][]byte) {
	if s.tx.open {
		s.Error(errWatchInMulti)
		return
	}
	router := s.router()
	slot, cross := 0, Group(nil)
	if router.Cluster() {
		cross = s.crossGroups()
	}
	if router.Cluster() && cross == nil {
		var problem string
		if slot, problem = keySlot(s.last, args); problem != "" {
			_, problem = s.slotsTogether(s.last, args)
		}
		if problem != "" {
			s.Error(problem)
			return
		}
		if problem = s.clusterDown(slot, func() bool { return false }); problem != "" {
			s.Error(problem)
			return
		}
	}
	g, redirect := cross, ""
	if g == nil {
		g, redirect = router.Route(slot)
	}
	switch {
	case g == nil:
		s.Error(redirect)
		return
	case s.watchIsStranded():
		s.OK()
		return
	case s.tx.watch.group != nil && s.tx.watch.group != g:
		s.Error(errWatchGroups)
		return
	}
	s.tx.watch.slot = slot
	switch err := s.tx.addWatch(g, s.db, args[1:]); {
	case errors.Is(err, errInputMemory):
		s.Error(errClientState)
	case err != nil:
		s.refuse(err, slot)
	default:
		s.OK()
	}
}

// watchIsStranded reports whether commands for the watched keys take another route than at WATCH: their
// slot has moved to another shard of this node, or a server in plain mode has got further shards or nodes.
// As after a failover, EXEC then replies null.
func (s *Session) watchIsStranded() bool {
	w := &s.tx.watch
	if w.group == nil || s.router().Cluster() && w.group == s.crossGroups() {
		return false
	}
	g, _ := s.router().Route(w.slot)
	return g != nil && g != w.group
}

// execTx implements EXEC.
func execTx(s *Session, args [][]byte) {
	s.pipeline.execEnd = s.in.parsed()
	switch {
	case !s.tx.open:
		s.Error(errNoMultiExec)
		return
	case s.tx.crossed, s.tx.spoiled:
		crossed := s.tx.crossed
		s.unwatchLater()
		s.tx.detach()
		if crossed {
			s.Error(s.crossSlotRefusal())
		} else {
			s.Error(errExecAbort)
		}
		return
	case s.tx.watch.refused, s.watchIsStranded():
		s.unwatchLater()
		s.tx.detach()
		s.NullArray()
		return
	}
	tx := s.tx.detach()
	if tx.wrapper != nil {
		s.executeWrapped(&tx)
		return
	}
	if s.usesMigratedKeys(&tx) {
		s.unwatchLater()
		s.Error(errUsedAfterMigrate)
		return
	}
	if tx.isolator() != nil {
		s.executeIsolated(tx)
		return
	}
	s.executeTx(tx)
}

// unwatchLater runs the batch, which may depend on the watch, and then clears the watch.
func (s *Session) unwatchLater() {
	if s.tx.watch.group != nil {
		s.settle()
	}
	s.tx.clearWatch()
}

// settle runs the batch from within a connection command, which must not have written to the side
// buffer yet.
func (s *Session) settle() {
	s.endSide()
	s.flush()
	s.beginSide()
}

// executeTx runs a transaction.
func (s *Session) executeTx(tx transaction) {
	g, stale, problem := s.txGroup(&tx)
	if problem != "" {
		s.unwatchLater()
		s.Error(problem)
		return
	}
	op := fsm.Op{Tx: make([]fsm.Op, len(tx.queue)), Slot: tx.slot, Across: tx.slots}
	own := slices.ContainsFunc(tx.queue, func(q queuedCommand) bool { return q.node.Item.Data == nil })
	if own {
		s.settle() // This may wait for the client, so it precedes the check of permissions.
	}
	db, user := s.db, s.User()
	s.tx.ran = len(tx.queue)
	defer func() { s.tx.ran = 0 }()
	for i := range tx.queue {
		q := &tx.queue[i]
		if q.node.Item.Data == nil {
			// Reserve its position in the reply; see splice.go.
			op.Tx[i] = fsm.Op{Raw: placeholder, Slot: -1}
			db, user = s.tx.dbAfter(q, db), s.auth.loggedIn(q, user)
			continue
		}
		if reply := s.deniedReply(user, q, db); reply != nil {
			op.Tx[i] = fsm.Op{Raw: reply, Slot: -1}
			continue
		}
		op.Tx[i] = fsm.Op{Args: q.args, DB: db, Slot: q.slot, Across: q.slots}
		s.fillOp(&op.Tx[i], q.node, user)
	}
	if g == nil {
		// There are only connection commands, and no watched keys.
		if s.settle(); s.killed.Load() {
			return
		}
		s.Array(len(tx.queue))
		for i := range tx.queue {
			s.runQueued(&tx.queue[i])
		}
		s.showTx(&tx, s.db)
		return
	}
	watched := s.tx.watch.group != nil
	before := s.db
	shown := s.monitored()
	if watched {
		op.Watch = &s.tx.watch.keys
	}
	if watched || shown {
		s.settle()
	}
	if own {
		s.publishAtCommit(&tx, &op)
	}
	// The reply comes from the batch, not from the side buffer.
	s.endSide()
	muted := s.out.Discard
	mark := len(s.out.Buf)
	if own {
		s.discard(false) // splice must see whether the transaction ran
	}
	s.addOp(&op, int(tx.bytes), g, stale)
	if watched || own || shown {
		s.flush()
		s.tx.clearWatch()
	}
	if shown && ranTx(s.out.Buf[mark:]) {
		s.showTx(&tx, before)
	}
	if own {
		s.splice(mark, &tx, &op, muted)
	}
	s.beginSide()
}

// txGroup returns the shard a transaction runs in, nil if it needs none.
func (s *Session) txGroup(tx *transaction) (g Group, stale bool, problem string) {
	data := slices.ContainsFunc(tx.queue, func(q queuedCommand) bool { return q.node.Item.Data != nil })
	reads := func() bool { return s.txAccess(tx.queue) < command.AccessMayWrite }
	router := s.srv.opts.Router
	switch {
	case !data:
		return s.tx.watch.group, false, ""
	case !router.Cluster():
		if g, problem = router.Route(0); g == nil {
			return nil, false, problem
		}
		stale = s.role.Has(Cut) && (s.role.Has(RefusesWrites) || reads())
	case s.txCrossesShards(tx):
		g = s.crossGroups()
	case !s.inOneShard(tx.slots):
		return nil, false, errCrossSlot
	case tx.slot >= 0:
		if problem = s.clusterDown(tx.slot, func() bool { return !reads() }); problem != "" {
			return nil, false, problem
		}
		if g, stale, problem = s.route(tx.slot, s.readonly && reads()); problem != "" {
			return nil, false, problem
		}
	default:
		find := s.srv.opts.Parts.Writable
		if reads() {
			find = func() ([]Part, string) { return s.readableParts(&walkCursor{}) }
		}
		parts, problem := find()
		switch {
		case problem != "":
			return nil, false, problem
		case len(parts) == 0:
			return nil, false, errLeadsNothing
		case len(parts) > 1:
			return nil, false, errKeylessTx
		}
		g, stale = parts[0].Group, !parts[0].Led
	}
	if s.tx.watch.group != nil && s.tx.watch.group != g {
		return nil, false, errWatchGroups
	}
	return g, stale, ""
}

// txCrossesShards reports whether a transaction runs as a cross-shard one, because its keys or
// watched keys may be in several shards or on another node.
func (s *Session) txCrossesShards(tx *transaction) bool {
	cross := s.crossGroups()
	if cross == nil || tx.slot < 0 {
		return false
	}
	if s.tx.watch.group == cross || !s.inOneShard(tx.slots) {
		return true
	}
	here, _ := s.router().Route(tx.slot)
	return here == nil || slices.ContainsFunc(tx.queue, func(q queuedCommand) bool { return usesUndeclaredKeys(q.node, q.args) })
}

// runQueued runs a queued connection command during EXEC.
func (s *Session) runQueued(q *queuedCommand) {
	s.last, s.tx.executing = q.node.Spec, true
	defer func() { s.tx.executing = false }()
	if q.published {
		s.observed(q.node.Spec, func() { s.replyPublished(q) })
		return
	}
	if reply := s.deniedReply(s.User(), q, s.db); reply != nil {
		s.Raw(reply)
		return
	}
	s.timed(q.node.Spec, q.args, func() {
		s.observed(q.node.Spec, func() { q.node.Item.Conn.Run(s, q.args) })
	})
}
