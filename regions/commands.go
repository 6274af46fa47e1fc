package regions

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// Command returns the REGIONS command. Its handlers call of to get the node's Regions, which is
// created after the command table.
func Command(of func() *Regions) *transport.Command {
	// The flags of subcommands for applications (client), for operators (order), and for other
	// regions (between), which authenticate with REGIONS LINK instead of AUTH.
	const client = command.NoScript | command.NoMulti
	const order = client | command.Admin | command.Stale
	const between = order | command.NoAuth | command.Loading | command.AllowBusy | command.SkipSlowlog | command.SkipMonitor
	type run func(*Regions, *transport.Session, [][]byte)
	entry := func(name string, arity int, flags command.Flags, syntax, summary string, do run) *transport.Command {
		return &transport.Command{Spec: command.Spec{Name: name, Arity: arity, Flags: flags, Group: "server", Since: "8.4.0", Complexity: "O(N), N: regions", Syntax: syntax, Summary: summary},
			Run: func(s *transport.Session, args [][]byte) {
				if problem := unavailable(s); problem != "" {
					s.Error(problem)
					return
				}
				do(of(), s, args)
			}}
	}
	// REGIONS itself is not an admin command, because an ACL that denies a command also denies all
	// of its subcommands. It reveals no more than CLUSTER NODES does.
	c := entry("REGIONS", -1, client|command.Stale, "", "Manages the regions of the database, and shows the primary region, replication lag and unreplicated writes.", (*Regions).show)
	c.Sub = []*transport.Command{
		entry("JSON", 2, client|command.Stale, "", "Returns the status of the regions as JSON.", (*Regions).show),
		entry("CREATE", 3, order, "name", "Makes the database the first region, and the primary region.", okHandler(func(r *Regions, _ *transport.Session, words []string) error {
			return r.create(words[0])
		})),
		entry("JOIN", 4, order, "name address", "Makes an empty database or a removed region a secondary region of the database at HOST:PORT.", okHandler(func(r *Regions, s *transport.Session, words []string) error {
			return r.join(s.Context(), words[0], words[1])
		})),
		entry("HOME", 4, order, "pattern name", "Sets the primary region of matching keys without losing writes or, with ALL, lets every region write them. All regions must be reachable.",
			(*Regions).setHome),
		entry("UNHOME", 3, order, "pattern", "Removes a pattern, so that its keys follow a shorter pattern or *. All regions must be reachable.",
			okHandler(func(r *Regions, s *transport.Session, words []string) error {
				return r.removeHome(s.Context(), words[0])
			})),
		entry("ADMIT", -3, order, "name [name ...]", "Lets only regions with these names join, or with ALL any region that knows the secret.",
			okHandler(func(r *Regions, s *transport.Session, words []string) error {
				return r.restrict(s.Context(), words)
			})),
		entry("CONFLICTS", -2, order, "[count]", "Counts the values that lost a conflict with another region and have not been overwritten, and lists some of them.", (*Regions).showConflicts),
		entry("TOKEN", 2, client, "", "Returns a token for all writes made in this region so far.", (*Regions).giveToken),
		entry("AWAIT", 4, client, "token milliseconds", "Waits until this region has the writes that a token covers.", (*Regions).awaitToken),
		entry("CONFIRM", 4, client, "regions milliseconds", "Waits until the given number of other regions have all writes made in this region so far.", (*Regions).awaitOthers),
		entry("PROMOTE", 2, order, "", "Makes this the primary region, removes unreachable regions, and reports which writes may be lost.", (*Regions).takeOver),
		entry("REMOVE", 3, order, "name", "Removes a secondary region.", okHandler(func(r *Regions, s *transport.Session, words []string) error {
			return r.remove(s.Context(), words[0])
		})),
		entry("LEAVE", 2, order, "", "Makes the last region, or a removed region, a database without regions.", okHandler(func(r *Regions, _ *transport.Session, _ []string) error {
			return r.leave()
		})),
		entry("LINK", 4, between, "version proof", "Internal: authenticates a connection from another region.", (*Regions).serveLink),
		entry("CALL", 4, between, "kind request", "Internal: handles a request from an authenticated region.", (*Regions).serveCall),
		{Run: help, Spec: command.Spec{Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale, Group: "server", Since: "8.4.0", Complexity: "O(1)", Summary: "Lists the subcommands."}},
	}
	return c
}

// unavailable returns the error reply if the server cannot use regions, or "".
func unavailable(s *transport.Session) string {
	if s.Router().Cluster() {
		return "ERR regions require plain mode (with any number of shards)"
	}
	return s.NeedsLevel("REGIONS", rules.Regions)
}

// okHandler returns the handler of a subcommand that replies OK.
func okHandler(do func(r *Regions, s *transport.Session, words []string) error) func(*Regions, *transport.Session, [][]byte) {
	return func(r *Regions, s *transport.Session, args [][]byte) {
		var words []string
		for _, a := range args[2:] {
			words = append(words, string(a))
		}
		if err := do(r, s, words); err != nil {
			fail(s, err)
			return
		}
		s.OK()
	}
}

// fail replies with an error. A shard's errors get the same reply as in any other command.
func fail(s *transport.Session, err error) {
	for _, ofGroup := range []error{store.ErrUncertain, store.ErrNotLeader, store.ErrNoQuorum, store.ErrLoading, store.ErrClosed, store.ErrOverloaded} {
		if errors.Is(err, ofGroup) {
			s.Error(transport.ErrorReply(err))
			return
		}
	}
	s.Error("ERR " + strings.ReplaceAll(err.Error(), "\n", "; "))
}

// show implements REGIONS [JSON]. Reply: null without regions.
func (r *Regions) show(s *transport.Session, args [][]byte) {
	st, err := r.report(s.Context())
	switch {
	case err != nil:
		fail(s, err)
	case len(args) > 1:
		text, _ := json.Marshal(st) // It cannot fail for this type.
		s.Bulk(text)
	case st == nil:
		s.Null()
	default:
		fields{s.Writer}.status(st)
	}
}

// takeOver implements REGIONS PROMOTE.
func (r *Regions) takeOver(s *transport.Session, _ [][]byte) {
	report, err := r.promote(s.Context())
	if err != nil {
		fail(s, err)
		return
	}
	r.opt.Logger.Warn("this region was promoted", "report", report)
	s.Verbatim("txt", report)
}

func help(s *transport.Session, _ [][]byte) {
	s.Help("REGIONS", []string{
		"(no subcommand)", "    Show the regions, each region's lag, and the writes that only this region has.",
		"JSON", "    Show that as JSON.",
		"CREATE <name>", "    Make this database the first region.",
		"JOIN <name> <host:port>", "    Make this empty database a secondary region of the database at that address.",
		"HOME <pattern> <name>|ALL", "    Set the primary region of matching keys without losing writes, or let all regions write them.",
		"UNHOME <pattern>", "    Remove a pattern, so that its keys follow a shorter one.",
		"ADMIT <name> [<name> ...]|ALL", "    Allow only these regions to join, or any region that knows the secret.",
		"CONFLICTS [<count>]", "    Count and list the values that lost a conflict with another region's.",
		"TOKEN", "    Return a token for all writes made in this region so far.",
		"AWAIT <token> <milliseconds>", "    Wait until this region has the writes that the token covers.",
		"CONFIRM <regions> <milliseconds>", "    Wait until other regions have all writes made in this region so far.",
		"PROMOTE", "    Make this the primary region, and remove the regions that are unreachable.",
		"REMOVE <name>", "    Remove a secondary region.",
		"LEAVE", "    Continue as a database without regions.",
	})
}
