package admin

import (
	"fmt"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// moduleCommand is MODULE. It lists the built-in modules. Others cannot be loaded, because they are
// machine code that depends on the internals of redis-server.
func (a *Admin) moduleCommand() *transport.Command {
	const flags = command.Admin | command.NoScript
	load := func(name string, arity int, since, syntax, summary string) *transport.Command {
		return &transport.Command{Run: a.moduleLoad, Spec: command.Spec{Name: name, Arity: arity, Flags: flags | command.NoAsyncLoading,
			Group: "server", Since: since, Complexity: "O(1)", Syntax: syntax, Summary: summary}}
	}
	return &transport.Command{
		Spec: command.Spec{Name: "MODULE", Arity: -2, Group: "server", Since: "4.0.0", Complexity: "That of the subcommand.",
			Summary: "Provides the module subcommands. Modules cannot be loaded."},
		Sub: []*transport.Command{
			{Run: func(s *transport.Session, _ [][]byte) { transport.ReplyModules(s) }, Spec: command.Spec{Name: "LIST", Arity: 2, Flags: flags, Group: "server",
				Since: "4.0.0", Complexity: "O(N), N: modules", Summary: "Returns the built-in modules.", Tips: []string{"nondeterministic_output_order"}}},
			load("LOAD", -3, "4.0.0", "path [arg [arg ...]]", "Refused: modules are built in."),
			load("LOADEX", -3, "7.0.0", "path [CONFIG name value [CONFIG name value ...]] [ARGS arg [arg ...]]", "Refused: modules are built in."),
			load("UNLOAD", 3, "4.0.0", "name", "Refused: modules are built in."),
			{Run: moduleHelp, Spec: helpSpec("server", "5.0.0", command.Loading|command.Stale)},
		},
	}
}

// moduleLoad refuses with Redis's errors: that modules are disabled, or that
// this one can't be loaded.
func (a *Admin) moduleLoad(s *transport.Session, args [][]byte) {
	allowed := a.Config.Current().EnableModuleCommand
	switch {
	case allowed == "no" || allowed == "local" && !isLocal(s):
		s.Error("ERR MODULE command not allowed. If the enable-module-command option is set to \"local\", you can run it from a local connection, " +
			"otherwise you need to set this option in the configuration file, and then restart the server.")
	case word(args[1], "UNLOAD") && rules.ModuleNamed(string(args[2])) != nil:
		s.Error("ERR Error unloading module: the module is built in")
	case word(args[1], "UNLOAD"):
		s.Error("ERR Error unloading module: no such module with that name")
	default:
		a.Node.Log().Warn("modules are not supported", "path", string(args[2]), "client", s.Addr())
		s.Error("ERR Error loading the extension. Please check the server logs.")
	}
}

func infoModules(_ *Admin, _ *transport.Session, f *fields) {
	for _, m := range rules.Modules {
		// The name and version of a built-in module.
		f.add("module", fmt.Sprintf("name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]", m.Name, m.Version))
	}
}

func moduleHelp(s *transport.Session, _ [][]byte) {
	help(s, "MODULE",
		"LIST", "    Return the built-in modules.",
		"LOAD <path> [<arg> ...]", "    Not supported.",
		"LOADEX <path> [[CONFIG NAME VALUE] [CONFIG NAME VALUE]] [ARGS ...]", "    Not supported.",
		"UNLOAD <name>", "    Not supported.")
}
