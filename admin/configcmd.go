package admin

import (
	"context"
	"net"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

// configCommand is CONFIG.
func (a *Admin) configCommand() *transport.Command {
	flags := command.Admin | command.NoScript | command.Loading | command.Stale
	spec := func(name string, arity int, since, summary, syntax string) command.Spec {
		return command.Spec{Name: name, Arity: arity, Flags: flags, Group: "server", Since: since, Complexity: "O(N)",
			Summary: summary, Syntax: syntax, Tips: setTips(name)}
	}
	return &transport.Command{
		Spec: command.Spec{Name: "CONFIG", Arity: -2, Group: "server", Since: "2.0.0", Complexity: "Depends on subcommand.",
			Summary: "Reads and changes the configuration.",
			Differs: "With several nodes, `SET` changes a directive on all nodes if clients could " +
				"notice a difference between nodes. The [configuration " +
				"reference](configuration.md) gives the scope of each directive. At the next " +
				"start, such cluster-wide values take precedence over `redis.conf`.\n" +
				"With several nodes, a value is limited to 64 KiB, as are the name and rules of one " +
				"user. All users together are limited to 4 MiB.\n" +
				"`GET` returns empty values for `masterauth`, `masteruser`, `requirepass` and key " +
				"passphrases to a user who may not run `CONFIG SET`. On a server that is " +
				"controlled by an operator program (`CLIENT OPERATOR-TERM`), file system paths are " +
				"also hidden from such a user, both here and in `INFO`.\n" +
				"A user with the ACL selector `(&quorate:config-set)` may set `notify-keyspace-events` " +
				"and `slowlog-log-slower-than`, even without permission to run `CONFIG SET`."},
		Sub: []*transport.Command{
			{Run: a.configGet, Spec: spec("GET", -3, "2.0.0", "Returns the values of directives.", "parameter [parameter ...]")},
			{Run: a.configSet, Spec: spec("SET", -4, "2.0.0", "Sets directives while the server runs.", "parameter value [parameter value ...]")},
			{Run: a.configRewrite, Spec: spec("REWRITE", 2, "2.8.0", "Writes the current configuration to the configuration file.", "")},
			{Run: a.configResetstat, Spec: spec("RESETSTAT", 2, "2.0.0", "Resets the statistics that INFO reports.", "")},
			{Run: configHelp, Spec: helpSpec("server", "5.0.0", command.Loading|command.Stale)},
		},
	}
}

func setTips(name string) []string {
	if name == "SET" {
		return []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	}
	return nil
}

// configGet implements CONFIG GET. A node that was cut off first asks what the cluster has agreed on meanwhile.
func (a *Admin) configGet(s *transport.Session, args [][]byte) {
	a.Node.Settings.NewestSettings(context.Background())
	a.Replication().noteMaster()
	patterns := texts(args[2:])
	pairs, err := a.shownConfig(s, a.Config.Get(patterns...), patterns)
	if err != nil {
		s.Error("ERR " + err.Error())
		return
	}
	s.Map(len(pairs))
	for _, p := range pairs {
		s.BulkString(p.Name)
		s.BulkString(p.Value)
	}
}

func (a *Admin) configSet(s *transport.Session, args [][]byte) {
	if err := a.setConfig(s, texts(args[2:])); err != nil {
		userError(s, err)
		return
	}
	s.OK()
}

func (a *Admin) configRewrite(s *transport.Session, _ [][]byte) {
	a.Replication().noteMaster()
	if settings := a.Config.Current(); settings.ACLFile == "" {
		a.Config.SetUsers(userLines(s.Server().Users(), settings))
	}
	if err := a.Config.Rewrite(); err != nil {
		s.Error("ERR " + err.Error())
		return
	}
	s.OK()
}

func (a *Admin) configResetstat(s *transport.Session, _ [][]byte) {
	s.Server().ResetStats()
	a.Counters.Reset()
	a.RDB.ResetStats()
	resetSearchStats(a)
	for _, g := range a.Node.Groups() {
		g.ResetStats()
	}
	s.OK()
}

func configHelp(s *transport.Session, _ [][]byte) {
	help(s, "CONFIG",
		"GET <pattern>", "    Return the directives that match <pattern> with their values.",
		"SET <directive> <value>", "    Set <directive> to <value>.",
		"RESETSTAT", "    Reset the statistics that INFO reports.",
		"REWRITE", "    Write the current configuration to the configuration file.")
}

func texts(args [][]byte) []string {
	out := make([]string, len(args))
	for i, a := range args {
		out[i] = string(a)
	}
	return out
}

// isLocal reports whether a client is on this machine.
func isLocal(s *transport.Session) bool {
	if strings.HasPrefix(s.Addr(), "/") { // a Unix socket's path
		return true
	}
	host, _, err := net.SplitHostPort(s.Addr())
	return err == nil && isLoopback(host)
}
