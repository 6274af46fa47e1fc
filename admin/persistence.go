package admin

import (
	"errors"

	"github.com/quorate/quorate/admin/rdbfile"
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

const saveFlags = command.Admin | command.NoScript | command.NoAsyncLoading

// saveCommand is SAVE: the RDB file and, in cluster mode, a Raft snapshot of every replica on
// this node, which compacts its log; answered when it is on disk. Other clients
// are served meanwhile.
func (a *Admin) saveCommand() *transport.Command {
	return &transport.Command{Run: a.whenFormed(a.saveNow), Spec: command.Spec{Name: "SAVE", Arity: 1, Flags: saveFlags | command.NoMulti,
		Group: "server", Since: "1.0.0", Complexity: "O(N)", Summary: "Writes a snapshot to disk and replies when it is complete.",
		Differs: "The command blocks only its client, not the server. In a cluster, it also " +
			"takes Raft snapshots, which compact the log.\n" +
			"If one of the node's replicas is missing or has not yet applied its own log, the " +
			"command waits five seconds and then fails with an error that names what is " +
			"missing. The existing file is kept, so that an RDB file never lacks a shard, and " +
			"writes continue."}}
}

func (a *Admin) saveNow(s *transport.Session, _ [][]byte) {
	switch err := a.RDB.Save(a.Node.Router.Cluster()); {
	case errors.Is(err, rdbfile.ErrSaving):
		s.Error(errSaving)
	case errors.Is(err, node.ErrIncomplete): // Redis knows no such thing
		s.Error("ERR " + err.Error())
	case err != nil:
		a.Warn("SAVE failed", "error", err)
		s.Error("ERR")
	default:
		s.OK()
	}
}

const errSaving = "ERR Background save already in progress"

// bgsaveCommand is BGSAVE [SCHEDULE].
func (a *Admin) bgsaveCommand() *transport.Command {
	return &transport.Command{Run: a.bgsave, Spec: command.Spec{Name: "BGSAVE", Arity: -1, Flags: saveFlags,
		Group: "server", Since: "1.0.0", Complexity: "O(1)", Summary: "Writes a snapshot to disk in the background.",
		Differs: "The notes on `SAVE` also apply here. If a replica is missing, the save " +
			"status becomes `err`. Only another save can prevent the command from starting.", Syntax: "[SCHEDULE]"}}
}

func (a *Admin) bgsave(s *transport.Session, args [][]byte) {
	// Nothing that runs keeps a save from beginning but another save, so that there is
	// nothing to schedule it for.
	if len(args) > 2 || len(args) == 2 && !word(args[1], "SCHEDULE") {
		s.Error("ERR syntax error")
		return
	}
	if !a.RDB.SaveInBackground() {
		s.Error(errSaving)
		return
	}
	s.Simple("Background saving started")
}

// bgrewriteaofCommand is BGREWRITEAOF. It writes the append-only files anew, if there are
// any, and makes the Raft log short by a snapshot, after which what lies before it is
// dropped.
func (a *Admin) bgrewriteaofCommand() *transport.Command {
	return &transport.Command{Run: a.bgrewriteaof, Spec: command.Spec{Name: "BGREWRITEAOF", Arity: 1,
		Flags: command.Admin | command.NoScript | command.NoAsyncLoading, Group: "server", Since: "1.0.0", Complexity: "O(1)",
		Summary: "Rewrites the append-only files in the background and compacts the log.",
		Differs: "The command rewrites the append-only files if `appendonly` is on. It also " +
			"takes snapshots, which compact the Raft log."}}
}

func (a *Admin) bgrewriteaof(s *transport.Session, _ [][]byte) {
	var err error
	if a.AOF.On() {
		err = a.AOF.Rewrite()
	} else {
		a.AOF.SetRewriteOK(true) // from here on it depends on the snapshots
	}
	for _, g := range a.Node.Groups() {
		// A snapshot that is under way shortens the log as well.
		if saving := g.Snapshots.SaveInBackground(); !a.AOF.On() {
			err = errors.Join(err, saving)
		}
	}
	if err != nil {
		s.Error("ERR Background append only file rewriting already in progress")
		return
	}
	s.Simple("Background append only file rewriting started")
}

// lastsaveCommand is LASTSAVE.
func (a *Admin) lastsaveCommand() *transport.Command {
	return &transport.Command{Run: func(s *transport.Session, _ [][]byte) { s.Int(a.RDB.LastSave().Unix()) },
		Spec: command.Spec{Name: "LASTSAVE", Arity: 1, Flags: command.Loading | command.Stale | command.Fast,
			ACL: command.Admins | command.Dangerous, Group: "server", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns the Unix time of the last successful snapshot.", Tips: []string{"nondeterministic_output"}}}
}

// shutdownCommand is SHUTDOWN. Everything acknowledged is in the log, so there
// is nothing to save; SAVE asks for a snapshot all the same.
func (a *Admin) shutdownCommand() *transport.Command {
	return &transport.Command{Run: a.shutdown, Spec: command.Spec{Name: "SHUTDOWN", Arity: -1,
		Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.NoMulti | command.AllowBusy,
		Group: "server", Since: "1.0.0", Complexity: "O(N)", Summary: "Hands over the node's primary roles and stops the server.",
		Differs: "The node first hands its primary roles over to other nodes. Unless you specify " +
			"`SAVE`, it shuts down even if it cannot write the RDB file, because the data is " +
			"in the Raft log.",
		Syntax: "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]"}}
}

func (a *Admin) shutdown(s *transport.Session, args [][]byte) {
	var save, nosave, abort, other bool
	for _, arg := range args[1:] {
		switch {
		case word(arg, "SAVE"):
			save = true
		case word(arg, "NOSAVE"):
			nosave = true
		case word(arg, "ABORT"):
			abort = true
		case word(arg, "NOW"), word(arg, "FORCE"):
			other = true
		default:
			s.Error("ERR syntax error")
			return
		}
	}
	switch {
	case save && nosave || abort && (save || nosave || other):
		s.Error("ERR syntax error")
		return
	case abort:
		s.Error("ERR No shutdown in progress.")
		return
	}
	if busy := a.Busy(); busy != "" && !nosave {
		s.Error(busy)
		return
	}
	if save && !a.Node.Startup.Loading() { // else there is nothing that could be saved, as in Redis
		if err := a.RDB.SaveForShutdown(); err != nil {
			a.Warn("cannot save the RDB file for SHUTDOWN", "error", err)
			s.Error("ERR Errors trying to SHUTDOWN. Check logs.")
			return
		}
	}
	a.RDB.SkipAtEnd(save || nosave)
	// As in Redis, there is no reply: the connection closes.
	s.End()
	a.Stop()
}
