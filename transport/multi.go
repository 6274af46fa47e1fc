package transport

import (
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// transactions are MULTI, EXEC and WATCH of one connection.
type transactions struct {
	s      *Session
	queued atomic.Int64 // bytes in the MULTI queue
	watch  watching
}

// transaction is what MULTI has collected. Its commands are copies: they
// outlive the input buffer they came in.
type transaction struct {
	open    bool
	spoiled bool // a command was refused: EXEC will abort
	crossed bool // keys of different slots in cluster mode that no group takes together: EXEC says so
	queue   []queuedCommand
	db      int // that will be selected behind the queue
	bytes   int64
	slot    int      // of the first command with a key, in cluster mode; -1: none yet
	slots   []uint16 // of all keys if they are several
	once    []byte   // the ID with which it runs once, or nil
}

type queuedCommand struct {
	node  *Node
	args  [][]byte
	slot  int
	slots []uint16 // of all keys if they are several

	// Of PUBLISH and SPUBLISH: see multi_publish.go.
	published bool
	receivers int64
}

// needsData reports whether a collected command can't run while data is loaded.
func (t *transaction) needsData() bool {
	return slices.ContainsFunc(t.queue, func(q queuedCommand) bool { return !q.node.Spec.Flags.Has(command.Loading) })
}

// watching is what WATCH has collected, at one group.
type watching struct {
	group Group
	keys  fsm.Watch
	names map[watchedName]struct{} // of the keys, as the group guards its own
}

type watchedName struct {
	db  int
	key string
}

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
				"writes, `PUBLISH` and `SPUBLISH` take effect at their position.")},
		// EXEC decides itself whether it must wait for the unit before it.
		{Run: execTx, Pure: true, Spec: spec("EXEC", 1, flags|command.SkipSlowlog, "1.2.0",
			"Atomically executes the queued commands of a transaction.", "Depends on commands in the transaction")},
		{Run: discard, Spec: spec("DISCARD", 1, flags|command.Fast|command.AllowBusy, "2.0.0",
			"Discards the queued commands of a transaction.", "O(N), when N is the number of queued commands")},
		{Run: watchKeys, Spec: watch},
		{Run: unwatchKeys, Spec: spec("UNWATCH", 1, flags|command.Fast|command.AllowBusy, "2.2.0",
			"Stops watching all keys.", "O(1)")},
	}
}

// queued reports whether a command waits for EXEC inside MULTI. All do but a
// few about the transaction and the connection; not their namesakes among
// subcommands, such as SLOWLOG RESET.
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
func (t *transactions) enqueue(node *Node, args [][]byte, at *slotLocation) {
	if t.s.tx.spoiled {
		// It will never run. Redis says QUEUED and forgets it, too.
		t.s.batch.direct(func() { t.s.Simple("QUEUED") })
		return
	}
	size := 0
	for _, a := range args {
		size += len(a)
	}
	copied, text := make([][]byte, len(args)), make([]byte, 0, size)
	for i, a := range args {
		at := len(text)
		text = append(text, a...)
		copied[i] = text[at:len(text):len(text)]
	}
	cost := int64(size + 24*len(args) + 56)
	lim := t.s.srv.opts.Limits
	t.s.tx.bytes += cost
	t.s.srv.inputBytes.Add(cost)
	t.queued.Store(t.s.tx.bytes)
	if total := lim.TotalInput.Load(); t.s.tx.bytes > lim.QueryBuffer.Load() || total > 0 && t.s.srv.inputBytes.Load() > total {
		t.s.srv.log.Warn("closing client", "client", t.s.addr, "reason", errInputLimit)
		t.s.counts.limited[overInput].Add(1)
		t.s.killed.Store(true)
		return
	}
	t.s.tx.queue = append(t.s.tx.queue, queuedCommand{node: node, args: copied, slot: at.slot, slots: at.slots})
	t.s.tx.db = t.selected(&t.s.tx.queue[len(t.s.tx.queue)-1], t.s.tx.db)
	t.s.batch.direct(func() { t.s.Simple("QUEUED") })
}

// enqueueIn is enqueue in cluster mode, where a transaction has one slot, or slots of one group.
func (t *transactions) enqueueIn(node *Node, args [][]byte, at *slotLocation) {
	slot := at.slot
	if !t.s.tx.spoiled && !t.s.tx.crossed && slot >= 0 && (at.slots != nil || t.s.tx.slot >= 0 && t.s.tx.slot != slot) {
		t.s.tx.cross(at)
		t.s.tx.crossed = !t.s.admission.mayCross()
	}
	if slot < 0 && len(t.s.srv.opts.Router.Led()) > 1 {
		t.s.reject(node, errKeylessTx)
		return
	}
	if slot >= 0 {
		t.s.tx.slot = slot
	}
	t.enqueue(node, args, at)
}

// dropTx forgets the transaction.
func (t *transactions) dropTx() {
	t.s.srv.inputBytes.Add(-t.s.tx.bytes)
	t.queued.Store(0)
	t.s.tx = transaction{slot: -1}
}

// unwatch forgets the watched keys. No unit with them may be under way.
func (t *transactions) unwatch() {
	if t.watch.group != nil {
		t.watch.group.Unwatch(&t.watch.keys)
		t.watch.group, t.watch.names = nil, nil
	}
}

// multi implements MULTI.
func multi(s *Session, args [][]byte) {
	if s.tx.open {
		s.Error(errNested)
		return
	}
	s.tx.open, s.tx.db = true, s.db
	s.OK()
}

// discard implements DISCARD.
func discard(s *Session, args [][]byte) {
	if !s.tx.open {
		s.Error(errNoMultiDisc)
		return
	}
	s.multi.unwatch()
	s.multi.dropTx()
	s.OK()
}

// unwatchKeys implements UNWATCH.
func unwatchKeys(s *Session, args [][]byte) {
	s.multi.unwatch()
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
		cross = s.admission.crossGroups()
	}
	if router.Cluster() && cross == nil {
		var problem string
		if slot, problem = keySlot(s.last, args); problem != "" {
			_, problem = s.admission.slotsTogether(s.last, args)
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
	case s.multi.watch.group != nil && s.multi.watch.group != g:
		s.Error(errWatchGroups)
		return
	}
	// Counted as watched even on an error: part of the keys may be.
	s.multi.watch.group = g
	if s.multi.watch.names == nil {
		s.multi.watch.names = map[watchedName]struct{}{}
	}
	for _, key := range args[1:] {
		s.multi.watch.names[watchedName{s.db, string(key)}] = struct{}{}
	}
	if err := g.Watch(&s.multi.watch.keys, s.db, args[1:]); err != nil {
		s.Error(replyFor(err, router.Cluster(), func() string { return router.Redirect(slot) }))
		return
	}
	s.OK()
}

// execTx implements EXEC.
func execTx(s *Session, args [][]byte) {
	switch {
	case !s.tx.open:
		s.Error(errNoMultiExec)
		return
	case s.tx.crossed, s.tx.spoiled:
		crossed := s.tx.crossed
		s.multi.unwatchLater()
		s.multi.dropTx()
		if crossed {
			s.Error(errCrossSlot)
		} else {
			s.Error(errExecAbort)
		}
		return
	}
	tx := s.tx
	s.multi.dropTx()
	if tx.once != nil {
		s.multi.executeOnce(&tx)
		return
	}
	s.multi.execute(tx)
}

// unwatchLater waits for units that rest on the watch before it is forgotten.
func (t *transactions) unwatchLater() {
	if t.watch.group != nil {
		t.settle()
		t.unwatch()
	}
}

// settle sends the unit although the running command began with its reply on
// the side: nothing has been written there yet.
func (t *transactions) settle() {
	t.s.batch.endSide()
	t.s.batch.flush()
	t.s.batch.beginSide()
}

// execute runs a transaction.
func (t *transactions) execute(tx transaction) {
	g, stale, problem := t.txGroup(&tx)
	if problem != "" {
		t.unwatchLater()
		t.s.Error(problem)
		return
	}
	op := fsm.Op{Tx: make([]fsm.Op, len(tx.queue)), Slot: tx.slot, Across: tx.slots}
	own, db, user := false, t.s.db, t.s.User()
	t.s.ran = len(tx.queue)
	defer func() { t.s.ran = 0 }()
	for i := range tx.queue {
		q := &tx.queue[i]
		if q.node.Item.Data == nil {
			// A place in the replies; see splice.go.
			op.Tx[i] = fsm.Op{Raw: placeholder, Slot: -1}
			own = true
			db, user = t.selected(q, db), t.s.auth.loggedIn(q, user)
			continue
		}
		if reply := t.s.auth.deniedReply(user, q, db); reply != nil {
			op.Tx[i] = fsm.Op{Raw: reply, Slot: -1}
			continue
		}
		op.Tx[i] = fsm.Op{Cmd: q.node.Item.Data.For(q.args), Args: q.args, DB: db, Slot: q.slot, Across: q.slots, NoTouch: t.s.leavesAlone(q.node)}
		if t.s.tracking.track != nil {
			op.Tx[i].Before = t.s.tracking.remember(q.node, q.args)
		}
		op.Tx[i].Nested, op.Tx[i].RunAs = t.s.tracking.nestedOf(q.node), t.s.auth.as(user, q.node)
	}
	if g == nil {
		// Only commands of the session, and nothing watched.
		t.settle()
		t.s.Array(len(tx.queue))
		for i := range tx.queue {
			t.runQueued(&tx.queue[i])
		}
		t.s.showTx(&tx, t.s.db)
		return
	}
	watched := t.watch.group != nil
	before := t.s.db
	shown := t.s.monitored()
	if watched {
		op.Watch = &t.watch.keys
	}
	if watched || own || shown {
		t.settle()
	}
	if own {
		t.publishAtCommit(&tx, &op)
	}
	// The reply comes with the unit's, not from the writer the caller chose.
	t.s.batch.endSide()
	mark, muted := len(t.s.out.Buf), t.s.out.Discard
	if own {
		t.s.discard(false) // splice must see whether the transaction ran
	}
	t.s.batch.addOp(&op, int(tx.bytes), g, stale)
	if watched || own || shown {
		t.s.batch.flush()
		t.unwatch()
	}
	if shown && ranTx(t.s.out.Buf[mark:]) {
		t.s.showTx(&tx, before)
	}
	if own {
		t.s.splice(mark, &tx)
		if muted {
			t.s.out.Buf = t.s.out.Buf[:mark]
			t.s.discard(true)
		}
	}
	t.s.batch.beginSide()
}

// txGroup returns the group a transaction runs in, nil if it needs none.
func (t *transactions) txGroup(tx *transaction) (g Group, stale bool, problem string) {
	data := slices.ContainsFunc(tx.queue, func(q queuedCommand) bool { return q.node.Item.Data != nil })
	reads := func() bool { return t.s.admission.accessOf(tx.queue) < command.AccessMayWrite }
	router := t.s.srv.opts.Router
	switch {
	case !data:
		return t.watch.group, false, ""
	case !router.Cluster():
		if g, problem = router.Route(0); g == nil {
			return nil, false, problem
		}
		stale = t.s.role.Has(Cut) && (t.s.role.Has(RefusesWrites) || reads())
	case t.crosses(tx):
		g = t.s.admission.crossGroups()
	case !t.s.admission.together(tx.slots):
		return nil, false, errCrossSlot
	case tx.slot >= 0:
		if problem = t.s.clusterDown(tx.slot, func() bool { return !reads() }); problem != "" {
			return nil, false, problem
		}
		if g, stale, problem = t.s.route(tx.slot, t.s.readonly && reads()); problem != "" {
			return nil, false, problem
		}
	default:
		find := t.s.srv.opts.Parts.Writable
		if reads() {
			find = func() ([]Part, string) { return t.s.srv.opts.Parts.Readable(0) }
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
	if t.watch.group != nil && t.watch.group != g {
		return nil, false, errWatchGroups
	}
	return g, stale, ""
}

// crosses reports whether a transaction runs as one over several groups: its keys or those that are watched may lie in several, or
// another node has them.
func (t *transactions) crosses(tx *transaction) bool {
	cross := t.s.admission.crossGroups()
	if cross == nil || tx.slot < 0 {
		return false
	}
	if t.watch.group == cross || !t.s.admission.together(tx.slots) {
		return true
	}
	here, _ := t.s.router().Route(tx.slot)
	return here == nil || slices.ContainsFunc(tx.queue, func(q queuedCommand) bool { return q.node.Item.Data != nil && q.node.Item.Data.RunsScript() })
}

// selected returns the database that is selected after a queued command of the
// session.
func (t *transactions) selected(q *queuedCommand, db int) int {
	if q.node.Spec.Name == "SELECT" {
		if n, ok := parseLength(q.args[1]); ok && n >= 0 && n < int64(t.s.srv.opts.Databases) {
			return int(n)
		}
	}
	return db
}

// runQueued runs a command of the session whose turn in EXEC has come.
func (t *transactions) runQueued(q *queuedCommand) {
	t.s.last, t.s.executing = q.node.Spec, true
	defer func() { t.s.executing = false }()
	if q.published {
		t.s.batch.observed(q.node.Spec, func() { t.replyPublished(q) })
		return
	}
	if reply := t.s.auth.deniedReply(t.s.User(), q, t.s.db); reply != nil {
		t.s.Raw(reply)
		return
	}
	t.s.batch.timed(q.node.Spec, q.args, func() {
		t.s.batch.observed(q.node.Spec, func() { q.node.Item.Conn.Run(t.s, q.args) })
	})
}
