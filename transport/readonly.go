package transport

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

// A server can be a replica in its clients' eyes: then it refuses writes where redis-server does. Where it isn't the group's
// leader but one of its nodes, reads and whatever else it takes are forwarded, and see every acknowledged write. Without the
// primary there is only what the replica has.

// Role is what a server is to its clients. Zero: a master.
type Role uint8

const (
	IsReplica Role = 1 << iota
	RefusesWrites
	Cut        // without its master: reads are answered from what is here
	MasterDown // without its master, and reads are refused for that
	Demoted    // it was the master a moment ago, and its clients have to look for the new one: see Retire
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

// masterElsewhere returns the error that sends a client to the master, if it has said that it understands that: CLIENT CAPA REDIRECT.
// One that has said READONLY reads here. EXEC runs what was taken before.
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
	if !s.role.Has(MasterDown) {
		return false
	}
	if isExec(node.Spec) {
		return s.tx.open && slices.ContainsFunc(s.tx.queue, func(q queuedCommand) bool { return needsMaster(q.node.Spec) })
	}
	return needsMaster(node.Spec)
}

// needsMaster reports whether a command isn't for stale data. A script is for none, whatever its flags say: Redis lets those
// with allow-stale run, and then refuses their reads.
func needsMaster(spec *command.Spec) bool {
	return !spec.Flags.Has(command.Stale) || spec.Group == "scripting" && spec.Parent() == nil
}

func isExec(spec *command.Spec) bool { return spec.Name == "EXEC" && spec.Parent() == nil }

// keepsScripts reports whether a command is about the cache of scripts, which every client may change: SCRIPT LOAD, SCRIPT FLUSH.
// Writes were refused before.
func keepsScripts(c *fsm.Command) bool { return c != nil && c.Write != nil && !c.RunsScript() }

// readsHere reports whether a command is answered from what this replica has, as its master can't be reached.
func (s *Session) readsHere(c *fsm.Command) bool {
	return s.role.Has(Cut) && (c.Write == nil || s.role.Has(RefusesWrites))
}

// withoutMaster answers a unit that the master should have run, and that only reads.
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
