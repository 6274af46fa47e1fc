package transport

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
)

// This file decides whether a command may run now. The checks follow the order of processCommand in
// redis-server 7.0.15, so that the client gets the same error if several apply: password,
// transaction, ACL, feature level (not in Redis), redirect to the primary (Valkey 8), slot, memory,
// disk, replicas, read-only replica, subscriptions, link to the primary, loading, busy script,
// MONITOR, pause.
//
// Some refusals are decided elsewhere:
//
//   - All replicas must agree on what runs in an entry. The state machine therefore refuses
//     commands, and individual writes of scripts, for lack of memory (fsm/apply.go,
//     fsm/script_host.go). Memory is checked here only if that error takes precedence over another
//     one, and in transactions, whose queue itself needs memory.
//   - Only the shard knows whether it has a primary, a majority and disk space (store/errors.go).
//   - EXEC, WATCH, MIGRATE, shard channels, and keyless commands in cluster mode find their shards
//     when they run.

// slotLocation is where a data command runs.
type slotLocation struct {
	slot  int      // slot of its keys; -1 without keys or in plain mode
	slots []uint16 // all slots, if there are several
	group Group    // the shard that serves the slot
	stale bool     // the shard is a local replica that may lag
}

// admit returns where a command runs. If it may not run, admit replies and returns false.
func (s *Session) admit(node *Node, args [][]byte) (slotLocation, bool) {
	for {
		at, refusal := s.checkCommand(node, args)
		if refusal != "" {
			s.reject(node, refusal)
			// Client libraries look for the new primary only when they reconnect (retire.go).
			if refusal == errReadOnlyReplica && s.role.Has(Demoted) {
				s.ending = true
			}
			return at, false
		}
		paused := (!s.tx.open || !queued(node)) && s.waitPause(node, args)
		if s.killed.Load() {
			return at, false
		}
		if !paused { // after a pause, all checks are repeated
			return at, true
		}
	}
}

// abandonsWait reports whether a command that waits for admission must give up. If so, it ends the
// session, so that neither this command nor a later one runs.
func (s *Session) abandonsWait() bool {
	if s.srv.closing.Load() {
		s.killed.Store(true)
	}
	return s.killed.Load()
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
			return at, s.srv.levelRefusal(err)
		}
	}
	return s.checkServer(node, args)
}

// checkServer is the part of checkCommand that depends on the state of the server.
//
// A lease (LEASE ACQUIRE) is a lock that expires unless its holder renews it, but must not expire
// because the server refuses the renewals. A probe, which is a session without a client, therefore
// also calls checkServer to find out whether leases can be renewed. Whatever refuses a renewal here
// keeps leases from expiring, unless another node admits renewals (renewals.go). A probe has no
// args, and must neither wait nor take a shard's lock.
func (s *Session) checkServer(node *Node, args [][]byte) (at slotLocation, refusal string) {
	at.slot = -1
	// Commands wait here while the server checks whether it must replicate another one (hold.go).
	if refusal = s.awaitRelease(node); refusal != "" || s.killed.Load() {
		return at, refusal
	}
	s.role = s.currentRole()
	if refusal = s.masterElsewhere(node, args); refusal != "" {
		return at, refusal
	}
	if node.Item.Data != nil && s.srv.opts.Router.Cluster() {
		if refusal = s.locate(node, args, &at); refusal != "" {
			return at, refusal
		}
	}
	// A slow script makes most commands fail with BUSY. A renewal fails only if the script runs on
	// the lease's own shard, so that the leases of other shards can still be renewed.
	busy := ""
	if isRenewal(node) {
		busy = s.renewalBusy(args)
	} else if !node.Spec.Flags.Has(command.AllowBusy) && !s.srv.precedesRenewal(node) {
		busy = s.srv.busy()
	}
	// A shard cannot report its memory usage while a script is busy.
	if busy == "" && s.queueGrows(node) && s.outOfMemory(&at) {
		return at, errOOM
	}
	if refusal = s.checkState(node, args, &at, busy); refusal != "" && busy == "" && s.needsMemory(node, args) && s.outOfMemory(&at) {
		return at, errOOM
	}
	return at, refusal
}

// checkState returns the error reply if the state of the server or session forbids a command. It
// does not check memory.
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
		if s.role.Has(Unjoined) {
			return errLoading
		}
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

// writeRefusal returns why writes to a location are refused, or "".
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

// levelRefusal returns the reply to a command that needs a higher feature level. If the level is not
// known yet, the client must retry instead of being told to upgrade.
func (s *Server) levelRefusal(err error) string {
	if s.opts.Joining != nil && s.opts.Joining() {
		return errLoading
	}
	return "ERR " + err.Error()
}

// NeedsLevel returns the error for a command or option if the feature level is too low for it, or "".
func (s *Session) NeedsLevel(what string, needed rules.Level) string {
	now := s.srv.opts.Router.Level()
	if now.Has(needed) {
		return ""
	}
	return s.srv.levelRefusal(&rules.NeededError{What: what, Level: needed, Now: now})
}

func (s *Server) notSaved() bool { return s.opts.NotSaved != nil && s.opts.NotSaved() }

// queueGrows reports whether a command extends a transaction or keeps it open. Redis refuses any
// such command when it is out of memory, because the queue needs memory.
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

// needsMemory reports whether Redis refuses a command when it is out of memory. It includes all
// scripts that declare writes. Redis exempts those with allow-oom, but that matters only if the
// script is refused for another reason too.
func (s *Session) needsMemory(node *Node, args [][]byte) bool {
	a := node.Spec.Access()
	return node.Spec.Flags.Has(command.DenyOOM) || a == command.AccessMayWrite && s.commandAccess(node, args) == command.AccessWrites
}

// outOfMemory reports whether the shard at a location refuses commands that may need memory.
// Earlier commands may free some, so it runs them first. Replicas ignore the limit, as in Redis.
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

// groupAt returns the shard for a location, or nil if there is no single one or it is not on this
// node.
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

// locate finds the shard for a data command's keys in cluster mode. If the command may need several
// shards and the session may cross them, it chooses crossGroups, a Group that spans all shards.
func (s *Session) locate(node *Node, args [][]byte, at *slotLocation) (refusal string) {
	if s.probe != nil { // A probe has no keys. Only the state of the cluster matters.
		return s.clusterDown(AssignedSlot, func() bool { return true })
	}
	s.asking = false
	if at.slot, refusal = keySlot(node.Spec, args); refusal != "" {
		at.slots, refusal = s.slotsTogether(node.Spec, args)
	}
	// A transaction may also have keys in other shards.
	if at.slots != nil && refusal != "" || s.tx.open && at.slot >= 0 {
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
	if cross := s.crossGroups(); refusal == "" && !at.stale && cross != nil && usesUndeclaredKeys(node, args) {
		at.group = cross
	}
	return refusal
}

// commandAccess returns whether a command reads or writes. For EXEC, the queued commands decide.
// For a script, the shard knows more than the command table, but cannot be asked while another
// script is busy.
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

// txAccess returns the strongest access of a transaction's commands.
func (s *Session) txAccess(queue []queuedCommand) (a command.Access) {
	for i := range queue {
		a = max(a, s.commandAccess(queue[i].node, queue[i].args))
	}
	return a
}
