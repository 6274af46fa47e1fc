package transport

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/security"
)

// This file decides whether a command may run now. If there are several reasons against it the client gets the one that
// processCommand of redis-server 7.0.15 gives, as the order of the checks is that function's: password, transaction, user,
// feature level (which Redis doesn't have), master elsewhere (Valkey 8), slot, memory, disk, replicas, read-only replica, subscriptions, link with the master, loading, busy script, MONITOR, pause.
//
// Some refusals can't be decided here:
//
//   - Replicas have to agree about what runs in an entry. So the state machine refuses commands for want of memory, and a
//     script's single writes, when it applies them (fsm/apply.go, fsm/script_host.go). Here memory matters where it
//     outranks another refusal, and in transactions, whose queue takes memory by itself.
//   - Whether a group has a leader, a majority and room on its disks is known when it gets the command (store/errors.go).
//   - EXEC, WATCH, MIGRATE, shard channels and commands without a key in cluster mode need the groups that they find, and
//     look for them when they run.

// slotLocation is where a data command runs.
type slotLocation struct {
	slot  int      // of its keys; -1: it has none, or there are no slots
	slots []uint16 // of all keys if they are several
	group Group    // of the slot
	stale bool     // the group is a local replica that may lag
}

// admit returns where a command may run now. False: it may not, and the client has its answer.
func (s *Session) admit(node *Node, args [][]byte) (slotLocation, bool) {
	for {
		at, refusal := s.checkCommand(node, args)
		if refusal != "" {
			s.reject(node, refusal)
			if refusal == errReadOnlyReplica && s.role.Has(Demoted) {
				s.ending = true
			}
			return at, false
		}
		paused := (!s.tx.open || !queued(node)) && s.waitPause(node, args)
		if s.killed.Load() {
			return at, false
		}
		if !paused { // else much may have changed meanwhile
			return at, true
		}
	}
}

// checkCommand returns where a command runs, or why it may not run.
func (s *Session) checkCommand(node *Node, args [][]byte) (at slotLocation, refusal string) {
	at.slot = -1
	spec := node.Spec
	switch {
	case s.auth.mustAuth() && !spec.Flags.Has(command.NoAuth):
		return at, errNoAuth
	case s.tx.open && spec.Flags.Has(command.NoMulti):
		return at, errNotInMulti
	}
	db := s.db
	if s.tx.open {
		db = s.tx.db
	}
	if r := s.denied(s.User(), node, args, db, s.aclContext()); r != security.Allowed {
		return at, errNoPerm(r, spec)
	}
	if refusal = s.checkRulesLevel(node); refusal != "" {
		return at, refusal
	}
	if d, level := node.Item.Data, s.srv.opts.Router.Level(); d != nil && d.LaterThan(level) {
		if err := d.CheckLevel(strings.ToUpper(spec.FullName()), args, level); err != nil {
			return at, "ERR " + err.Error()
		}
	}
	if refusal = s.awaitRelease(node); refusal != "" || s.killed.Load() {
		return at, refusal
	}
	s.role = s.srv.role()
	if refusal = s.masterElsewhere(node, args); refusal != "" {
		return at, refusal
	}
	if node.Item.Data != nil && s.srv.opts.Router.Cluster() {
		if refusal = s.locate(node, args, &at); refusal != "" {
			return at, refusal
		}
	}
	busy := ""
	if !spec.Flags.Has(command.AllowBusy) {
		busy = s.srv.busy()
	}
	// While a script is busy its group doesn't say how much memory it has.
	if busy == "" && s.queueGrows(node) && s.outOfMemory(&at) {
		return at, errOOM
	}
	if refusal = s.checkState(node, args, &at, busy); refusal != "" && busy == "" && s.needsMemory(node, args) && s.outOfMemory(&at) {
		return at, errOOM
	}
	return at, refusal
}

// checkState returns why the state of the server or of the session forbids a command, but for memory.
func (s *Session) checkState(node *Node, args [][]byte, at *slotLocation, busy string) (refusal string) {
	spec := node.Spec
	exec := node.Item.Conn != nil && isExec(spec)
	if exec || spec.Access() >= command.AccessMayWrite {
		if refusal = s.writeRefusal(at); refusal != "" && s.commandAccess(node, args) == command.AccessWrites {
			return refusal
		}
	}
	switch {
	case node.Item.Conn != nil && spec.Name == "PING" && s.srv.notSaved():
		return fsm.NotSaved.Reply()
	case s.out.Proto == 2 && s.subs.any() && !allowedSubscribed(spec):
		return errSubscribed(spec)
	case s.refusesStale(node):
		return errMasterIsDown
	case s.refusesLoading(node):
		return errLoading
	case busy != "":
		return busy
	case (s.monitoring || s.following.Load()) && refusesMonitor(spec):
		return errMonitoring
	}
	return ""
}

// writeRefusal returns why writes are refused at a place, or "".
func (s *Session) writeRefusal(at *slotLocation) string {
	switch {
	case s.srv.notSaved():
		return fsm.NotSaved.Reply()
	case s.role.Has(RefusesWrites):
		return errReadOnlyReplica
	}
	if g := s.groupAt(at); g != nil {
		return g.WriteRefusal().Reply()
	}
	return ""
}

func (s *Server) notSaved() bool { return s.opts.NotSaved != nil && s.opts.NotSaved() }

// queueGrows reports whether a command makes a transaction longer or keeps it open. Redis then refuses it for want of memory
// whatever it does, as the queue takes some.
func (s *Session) queueGrows(node *Node) bool {
	if !s.tx.open {
		return false
	}
	if node.Item.Conn == nil || node.Spec.Parent() != nil {
		return true
	}
	switch node.Spec.Name {
	case "EXEC":
		return slices.ContainsFunc(s.tx.queue, func(q queuedCommand) bool { return q.node.Spec.Flags.Has(command.DenyOOM) })
	case "DISCARD", "QUIT", "RESET":
		return false
	}
	return true
}

// needsMemory reports whether Redis refuses a command for want of memory. A script that says that it writes counts, though
// not those with the flag allow-oom in Redis: they matter only where there is another refusal, too.
func (s *Session) needsMemory(node *Node, args [][]byte) bool {
	a := node.Spec.Access()
	return node.Spec.Flags.Has(command.DenyOOM) || a == command.AccessMayWrite && s.commandAccess(node, args) == command.AccessWrites
}

// outOfMemory reports whether the group at a place refuses commands that may need memory. What came before the command may
// free some, so that it has to run first. Replicas ignore the limit, as in Redis.
func (s *Session) outOfMemory(at *slotLocation) bool {
	if s.role.Has(RefusesWrites) {
		return false
	}
	g := s.groupAt(at)
	if g == nil || !g.OutOfMemory() {
		return false
	}
	if len(s.batch.unit.Ops) == 0 {
		return true
	}
	s.flush()
	return g.OutOfMemory()
}

// groupAt returns the group that knows the state at a place; nil if that isn't about one group, or it isn't here.
func (s *Session) groupAt(at *slotLocation) Group {
	if at.group != nil {
		return at.group
	}
	slot := max(at.slot, s.tx.slot)
	if slot < 0 && s.srv.opts.Router.Cluster() {
		return nil
	}
	return s.srv.opts.Router.Authority(max(slot, 0))
}

// locate finds the group for a data command's keys in cluster mode.
func (s *Session) locate(node *Node, args [][]byte, at *slotLocation) (refusal string) {
	s.asking = false
	if at.slot, refusal = keySlot(node.Spec, args); refusal != "" {
		at.slots, refusal = s.slotsTogether(node.Spec, args)
	}
	if at.slots != nil && refusal != "" || s.tx.open && at.slot >= 0 { // a transaction may have keys of others as well
		if at.group = s.crossGroups(); at.group != nil {
			return ""
		}
	}
	if refusal != "" || at.slot < 0 {
		return refusal
	}
	if refusal = s.clusterDown(at.slot, func() bool { return s.commandAccess(node, args) == command.AccessWrites }); refusal != "" {
		return refusal
	}
	reads := s.readonly && s.commandAccess(node, args) < command.AccessMayWrite && !node.Item.Data.MayWait(args)
	at.group, at.stale, refusal = s.route(at.slot, reads)
	if cross := s.crossGroups(); refusal == "" && !at.stale && cross != nil && node.Item.Data != nil && node.Item.Data.RunsScript() {
		at.group = cross // the script may use any key
	}
	return refusal
}

// commandAccess returns what a command does to the data. EXEC does what the transaction's commands do. Of one that runs a script the
// group knows more than the table, unless the script that runs now keeps it from answering.
func (s *Session) commandAccess(node *Node, args [][]byte) (a command.Access) {
	if isExec(node.Spec) {
		return s.txAccess(s.tx.queue)
	}
	if a = node.Spec.Access(); a != command.AccessMayWrite || node.Item.Data == nil || s.srv.busyHere() != "" {
		return a
	}
	slot := 0
	if s.srv.opts.Router.Cluster() {
		slot, _ = keySlot(node.Spec, args)
	}
	if g := s.srv.opts.Router.Authority(max(slot, 0)); g != nil {
		a, _ = g.ScriptAccess(node.Item.Data, args)
	}
	return a
}

// txAccess returns what the commands of a transaction do.
func (s *Session) txAccess(queue []queuedCommand) (a command.Access) {
	for i := range queue {
		a = max(a, s.commandAccess(queue[i].node, queue[i].args))
	}
	return a
}
