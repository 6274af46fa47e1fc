package transport

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

// A server can appear to its clients as a Redis replica, and then refuses the same writes as Redis.
// If it is a Raft follower, the commands that it accepts still see every acknowledged write. While
// the primary is unreachable, reads either use the local, possibly stale data or are refused.

// Role is a set of flags for the replication role that clients see. Zero means a primary.
type Role uint8

const (
	IsReplica Role = 1 << iota
	RefusesWrites
	Cut        // the primary is unreachable, and reads use local data
	MasterDown // the primary is unreachable, and reads are refused
	Demoted    // recently the primary; clients must find the new one (see Retire)
	Unjoined   // with MasterDown: the server is empty, and has yet to receive its primary's data
)

// Has reports whether one of the flags is set.
func (st Role) Has(f Role) bool { return st&f != 0 }

// Errors of a replica, in the words of redis-server 7.0.15.
const (
	errReadOnlyReplica = "READONLY You can't write against a read only replica."
	errMasterIsDown    = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
)

var errMasterDown = errors.New("the master is down")

func (s *Server) role() Role {
	if s.opts.Role == nil {
		return 0
	}
	return s.opts.Role()
}

// masterElsewhere returns the REDIRECT error with which a replica sends a client to the primary, or
// "". Only clients that have sent CLIENT CAPA REDIRECT get it. Reads are not redirected after
// READONLY. Nor is EXEC, whose commands were checked when they were queued.
func (s *Session) masterElsewhere(node *Node, args [][]byte) string {
	if !s.redirects || !s.role.Has(IsReplica) || node.Item.Data == nil || s.srv.opts.Master == nil {
		return ""
	}
	if reads := node.Spec.Flags.Has(command.ReadOnly) && !s.readonly; !reads && s.commandAccess(node, args) != command.AccessWrites {
		return ""
	}
	if master := s.srv.opts.Master(); master != "" {
		return "REDIRECT " + master
	}
	return ""
}

// refusesStale reports whether a command is refused because the master is down.
func (s *Session) refusesStale(node *Node) bool {
	if !s.role.Has(MasterDown) || s.role.Has(Unjoined) && node.Spec.Name == "PING" {
		return false
	}
	if isExec(node.Spec) {
		return s.tx.open && slices.ContainsFunc(s.tx.queue, func(q queuedCommand) bool { return needsMaster(q.node.Spec) })
	}
	return needsMaster(node.Spec)
}

// needsMaster reports whether a command must not run on stale data. That includes all scripts.
// Redis instead starts those with allow-stale, and then refuses their reads.
func needsMaster(spec *command.Spec) bool {
	return !spec.Flags.Has(command.Stale) || spec.Group == "scripting" && spec.Parent() == nil
}

func isExec(spec *command.Spec) bool { return spec.Name == "EXEC" && spec.Parent() == nil }

// keepsScripts reports whether a command changes the script cache, as SCRIPT LOAD and SCRIPT FLUSH
// do, which even a read-only replica allows. It assumes that data writes have already been refused.
func keepsScripts(c *fsm.Command) bool { return c != nil && c.Write != nil && !c.RunsScript() }

// readsHere reports whether a command runs on the local replica because the primary is unreachable.
func (s *Session) readsHere(c *fsm.Command) bool {
	return s.role.Has(Cut) && (c.Write == nil || s.role.Has(RefusesWrites))
}

// withoutMaster handles a read-only batch that has failed for lack of a primary or a quorum.
// Depending on the role, it reruns the batch on local data or returns errMasterDown. Otherwise it
// returns err.
func (s *Session) withoutMaster(err error) error {
	if s.batch.unit.Writes() || !errors.Is(err, store.ErrNotLeader) && !errors.Is(err, store.ErrNoQuorum) {
		return err
	}
	switch st := s.srv.role(); {
	case st.Has(MasterDown):
		return errMasterDown
	case st.Has(Cut):
		return s.batch.group.DoStale(&s.batch.unit)
	}
	return err
}
