package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/transport"
)

// debugCommand is DEBUG: what tests need to look behind the commands. It is off
// unless enable-debug-command allows it.
func (a *Admin) debugCommand() *transport.Command {
	return &transport.Command{Run: a.debug, Spec: command.Spec{Name: "DEBUG", Internal: true, Arity: -2,
		Flags: command.Admin | command.NoScript | command.Loading | command.Stale,
		Group: "server", Since: "1.0.0", Complexity: "Depends on subcommand.", Summary: "Provides debugging subcommands.",
		Differs: "Only the subcommands listed by `DEBUG HELP` are supported. Most others " +
			"inspect Redis's internal structures.\n" +
			"`SLEEP` blocks only the connection, because a blocked server would lose its " +
			"primary role. Inside `MULTI`, it sleeps after the transaction. The primary of a " +
			"plain server with several nodes first hands over its role if the sleep is longer " +
			"than the node timeout.\n" +
			"`OBJECT` has no `lru` fields. `at` is the address of the key's entry in this " +
			"process, and `ql_compressed` is 0.\n" +
			"`RELOAD NOSAVE` is rejected in a cluster, where `RELOAD` never writes the RDB " +
			"file. It changes nothing if the file cannot be read. On a plain server with " +
			"several nodes, shards or regions, or with little free memory under a limit, it is an [atomic restore](backup.md#atomic-restores), and changes " +
			"nothing if the data does not fit. An active-active database requires `NOFLUSH`. With " +
			"that option, and below feature level 8, it loads the keys as writes instead. Other clients then see " +
			"partially loaded data, and it stops if memory runs out.\n" +
			"`LOADAOF` is the same as `RELOAD`, because the append-only files are only a copy " +
			"of the data.\n" +
			"`SET-DISABLE-DENY-SCRIPTS 1`: The setting on the primary applies. Scripts can " +
			"then call `DEBUG PROTOCOL` and `DEBUG SLEEP`. In a script, `SLEEP` delays the " +
			"reply, not the script.\n" +
			"If `DEBUG` is disabled, a user without permission for it gets `NOPERM`. The same " +
			"applies to `MODULE`."}}
}

func (a *Admin) debug(s *transport.Session, args [][]byte) {
	allowed := a.Config.Current().EnableDebugCommand
	if allowed == "no" || allowed == "local" && !isLocal(s) {
		s.Error("ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a local connection, " +
			"otherwise you need to set this option in the configuration file, and then restart the server.")
		return
	}
	if a.Node.Startup.Loading() && (word(args[1], "RELOAD") || word(args[1], "LOADAOF") || word(args[1], "POPULATE")) {
		s.Error(errLoading)
		return
	}
	if word(args[1], "SET-ACTIVE-EXPIRE") || word(args[1], "SET-DISABLE-DENY-SCRIPTS") || word(args[1], "PAUSE-CRON") {
		s.Elsewhere(args)
	} else if !word(args[1], "SLEEP") {
		a.catchUp(5 * time.Second)
	}
	switch sub := args[1]; {
	case word(sub, "SLEEP") && len(args) == 3:
		a.debugSleep(s, args[2])
	case word(sub, "SET-ACTIVE-EXPIRE") && len(args) == 3:
		for _, g := range a.Node.Groups() {
			g.SetActiveExpire(string(args[2]) != "0")
		}
		s.OK()
	case word(sub, "SET-DISABLE-DENY-SCRIPTS") && len(args) == 3:
		for _, g := range a.Node.Groups() {
			g.View(func(m *fsm.Machine) { m.Scripting.LetScripts(atoi(args[2]) != 0) })
		}
		s.OK()
	case word(sub, "PAUSE-CRON") && len(args) == 3:
		// Redis's cron closes clients and deletes expired keys.
		paused := string(args[2]) != "0"
		s.Server().PauseJanitor(paused)
		for _, g := range a.Node.Groups() {
			g.SetActiveExpire(!paused)
		}
		s.OK()
	case word(sub, "DIGEST") && len(args) == 2:
		a.debugDigest(s)
	case word(sub, "DIGEST-VALUE"):
		a.debugDigestValue(s, args[2:])
	case word(sub, "DAMAGE") && len(args) == 3:
		if g := a.Node.Router.GroupOf(args[2]); g == nil || !g.Comparison.Damage(s.DB(), args[2]) {
			s.Error("ERR no such key")
			return
		}
		s.OK()
	case word(sub, "STEPDOWN") && len(args) == 2:
		a.debugStepDown(s)
	case word(sub, "RELOAD"), word(sub, "LOADAOF") && len(args) == 2:
		a.debugReload(s, args[2:])
	case word(sub, "LOG") && len(args) == 3:
		a.Node.Log().Info("DEBUG LOG", "text", string(args[2]))
		s.OK()
	case word(sub, "STRINGMATCH-LEN") && len(args) == 4:
		debugMatch(s, args[2], args[3])
	case word(sub, "OBJECT") && len(args) == 3:
		a.debugObject(s, args[2])
	case word(sub, "PROTOCOL") && len(args) == 3:
		s.Example(string(args[2]))
	case word(sub, "QUICKLIST-PACKED-THRESHOLD") && len(args) == 3:
		a.debugPackedThreshold(s, string(args[2]))
	case word(sub, "POPULATE") && len(args) >= 3 && len(args) <= 5:
		a.debugPopulate(s, args[2:])
	case word(sub, "ERROR") && len(args) == 3:
		s.Error(strings.NewReplacer("\r", " ", "\n", " ").Replace(string(args[2])))
	case word(sub, "HELP") && len(args) == 2:
		help(s, "DEBUG",
			"DAMAGE <key>", "    Flip a bit of a string value, or otherwise delete the key, in this node's memory only, to test detection and repair.",
			"DIGEST", "    Return a digest of the dataset of the replicas on this node.",
			"DIGEST-VALUE <key> [<key> ...]", "    Return digests of the values of keys.",
			"ERROR <string>", "    Reply with an error.",
			"LOADAOF", "    The same as RELOAD.",
			"LOG <message>", "    Write <message> to the server's log.",
			"OBJECT <key>", "    Return low-level information about a key's value.",
			"POPULATE <count> [<prefix>] [<size>]", "    Write <count> strings, through the log.",
			"PROTOCOL <type>", "    Reply with a value of a type of the protocol: string, integer, double, bignum, null, array, set, map, attrib,",
			"    push, verbatim, true or false.",
			"PAUSE-CRON <0|1>", "    With 1, stop closing idle and slow clients, and stop deleting expired keys in the background.",
			"QUICKLIST-PACKED-THRESHOLD <size>", "    Store list elements of at least <size> bytes in separate list nodes. With 0, only those too large for a regular node.",
			"RELOAD [MERGE] [NOFLUSH] [NOSAVE]", "    Write the dataset of the replicas on this node as RDB and read it back, or with NOSAVE load the file at dir/dbfilename.",
			"    NOFLUSH without MERGE is an error if the dataset is not empty.",
			"SET-ACTIVE-EXPIRE <0|1>", "    Disable or enable the background deletion of expired keys.",
			"SET-DISABLE-DENY-SCRIPTS <0|1>", "    1 lets scripts call commands that are not allowed from scripts, where they can run there.",
			"SLEEP <seconds>", "    Block this connection for <seconds>.",
			"STEPDOWN", "    Hand over all of this node's primary roles, to test how clients handle an election.",
			"STRINGMATCH-LEN <length> <pattern>", "    Match a string of <length> letters 'a' against a pattern.")
	default:
		name, _, _ := strings.Cut(string(sub), "\x00") // Redis prints it so
		s.Error("ERR unknown subcommand or wrong number of arguments for '" + name + "'. Try DEBUG HELP.")
	}
}

// atoi reads a number as C's atoi does: what is none counts as 0.
func atoi(arg []byte) int64 {
	n, err := strconv.ParseInt(string(arg), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// handOverLimit is the timeout of a leadership transfer that DEBUG starts.
const handOverLimit = 5 * time.Second

// debugSleep keeps the session waiting. Redis stops serving everybody; that
// would be a fault of its own here. But people try by it what happens when a master hangs: where another node can lead one
// does, if this one would have been missed.
func (a *Admin) debugSleep(s *transport.Session, arg []byte) {
	seconds, err := strconv.ParseFloat(string(arg), 64)
	if err != nil || math.IsNaN(seconds) || seconds > 3600 {
		s.Error("ERR value is not a valid float")
		return
	}
	if a.Node.Router.Clustered() && !a.Node.Router.Cluster() && seconds > a.Node.NodeTimeout().Seconds() {
		if g := a.Node.PlainReplica(); g != nil && g.Leading() {
			ctx, cancel := context.WithTimeout(context.Background(), handOverLimit)
			err := g.HandOver(ctx)
			cancel()
			if err != nil {
				a.Warn("DEBUG SLEEP: no other node took over", "reason", err)
			}
		}
	}
	if seconds > 0 {
		time.Sleep(time.Duration(seconds * float64(time.Second)))
	}
	s.OK()
}

// debugStepDown forces an election in every shard that this node leads, while the node stays up.
func (a *Admin) debugStepDown(s *transport.Session) {
	ctx, cancel := context.WithTimeout(context.Background(), handOverLimit)
	defer cancel()
	for _, g := range a.Node.Groups() {
		if err := g.HandOver(ctx); err != nil {
			s.Error("ERR cannot transfer leadership: " + err.Error())
			return
		}
	}
	s.OK()
}

// debugDigest answers the digest of all replicas on this node together: in
// plain mode that of the dataset, equal to what redis-server has for the same data.
func (a *Admin) debugDigest(s *transport.Session) {
	a.awaitReturns()
	var all fsm.DataDigest
	for _, g := range a.Node.Groups() {
		g.View(all.Add)
	}
	sum := all.Sum()
	s.Simple(hex.EncodeToString(sum[:]))
}

// awaitReturns waits a moment until no group has lent keys: one that was changed by a transaction over several groups comes back with its
// new value behind the reply.
func (a *Admin) awaitReturns() {
	for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		open := 0
		for _, g := range a.Node.Groups() {
			g.View(func(m *fsm.Machine) { open += m.KeyLoans.Open() })
		}
		if open == 0 {
			return
		}
	}
}

func (a *Admin) debugDigestValue(s *transport.Session, keys [][]byte) {
	a.awaitReturns()
	s.Array(len(keys))
	for _, key := range keys {
		var sum [20]byte
		if g := a.Node.Router.GroupOf(key); g != nil {
			g.View(func(m *fsm.Machine) { sum = m.DigestValue(s.DB(), key) })
		}
		s.Simple(hex.EncodeToString(sum[:]))
	}
}

// debugReload implements DEBUG RELOAD [MERGE] [NOFLUSH] [NOSAVE]. With NOSAVE the
// RDB file is loaded, in plain mode; else what would be in it is written, in plain
// mode also to the file, and read back on this node, and what NOFLUSH leaves is in
// the way of itself unless it is merged.
func (a *Admin) debugReload(s *transport.Session, options [][]byte) {
	merge, flush, save := false, true, true
	for _, o := range options {
		switch {
		case word(o, "MERGE"):
			merge = true
		case word(o, "NOFLUSH"):
			flush = false
		case word(o, "NOSAVE"):
			save = false
		default:
			s.Error("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.")
			return
		}
	}
	if save && !a.Node.Router.Cluster() {
		if err := a.RDB.SaveFile(); err != nil {
			a.Warn("cannot save the RDB file for DEBUG RELOAD", "error", err)
			s.Error("ERR")
			return
		}
	}
	if !flush && !merge && a.holdsData() {
		s.Error("ERR Error trying to load the RDB dump")
		return
	}
	var err error
	if save {
		for _, g := range a.Node.Groups() {
			err = errors.Join(err, g.Reload())
		}
	} else {
		err = a.RDB.Load(!flush)
	}
	if err != nil {
		s.Error("ERR Error trying to load the RDB dump: " + err.Error())
		return
	}
	s.OK()
}

// holdsData reports whether a replica on this node has keys or functions.
func (a *Admin) holdsData() (found bool) {
	for _, g := range a.Node.Groups() {
		g.View(func(m *fsm.Machine) {
			libraries, _ := m.Scripting.Functions()
			found = found || libraries > 0 || m.Keyspace().Len() > 0
		})
	}
	return found
}

func debugMatch(s *transport.Session, length, pattern []byte) {
	n, err := strconv.Atoi(string(length))
	if err != nil || n < 0 || n > 1<<20 {
		s.Error("ERR value is not an integer or out of range")
		return
	}
	text := make([]byte, n)
	for i := range text {
		text[i] = 'a'
	}
	s.Bool(glob.Match(pattern, text, false))
}
