package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/rules"
)

var scriptContainer = &Command{Spec: command.Spec{
	Name: "SCRIPT", Arity: -2,
	Group: "scripting", Since: "2.6.0", Complexity: "That of the subcommand.",
	Summary: "Manages the script cache.",
}, Sub: []*Command{
	{Read: onRead(scriptDebug), Spec: command.Spec{
		Name: "DEBUG", Arity: 3, Flags: command.NoScript, ACL: command.Scripting,
		Group: "scripting", Since: "3.2.0", Complexity: "O(1)", Syntax: "<YES | SYNC | NO>",
		Summary: "Switches the debugger on or off; there is none.",
	}},
	{Read: onRead(scriptExists), Spec: command.Spec{
		Name: "EXISTS", Arity: -3, Flags: command.NoScript, ACL: command.Scripting,
		Group: "scripting", Since: "2.6.0", Complexity: "O(N), N being the number of names.", Syntax: "sha1 [sha1 ...]",
		Summary: "Returns which scripts are cached.",
		Tips:    []string{"request_policy:all_shards", "response_policy:agg_logical_and"},
	}},
	{Write: onWrite(scriptFlush), Local: onRead(scriptFlushHere), Spec: command.Spec{
		Name: "FLUSH", Arity: -2, Flags: command.NoScript, ACL: command.Scripting,
		Group: "scripting", Since: "2.6.0", Complexity: "O(1)", Syntax: "[ASYNC | SYNC]",
		Summary: "Empties the script cache.",
		Differs: "On a replica in cluster mode, this removes only the scripts that were " +
			"sent to that replica, not those of the primary.",
		Tips: []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
	}},
	{Read: onRead(scriptKill), Aside: scriptKillAside, Spec: command.Spec{
		Name: "KILL", Arity: 2, Flags: command.NoScript | command.AllowBusy, ACL: command.Scripting,
		Group: "scripting", Since: "2.6.0", Complexity: "O(1)",
		Summary: "Ends the read-only script that is running.",
		Differs: "A script that runs from the Raft log cannot be killed. The reply is " +
			"`UNKILLABLE` even before the script's first write.",
		Tips: []string{"request_policy:all_shards", "response_policy:one_succeeded"},
	}},
	{Write: onWrite(scriptLoad), Local: onRead(scriptLoadHere), Spec: command.Spec{
		Name: "LOAD", Arity: 3, Flags: command.NoScript | command.Stale, ACL: command.Scripting,
		Group: "scripting", Since: "2.6.0", Complexity: "O(N), N being the length of the script.", Syntax: "script",
		Summary: "Puts a script into the cache without running it.",
		Differs: "The cache is limited to 256 MiB, and each script to 1 MiB. " +
			"A [memory limit](install.md#memory) can make the cache smaller.",
		Tips: []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
	}},
	{Read: onRead(scriptShow), Level: rules.LaterCommands, Spec: command.Spec{
		Name: "SHOW", Arity: 3, Flags: command.NoScript, ACL: command.Scripting,
		Group: "scripting", Since: "8.0.0", Complexity: "O(1)", Syntax: "sha1",
		Summary: "Returns the text of a cached script.",
	}},
	{Read: onRead(scriptHelp), Spec: command.Spec{
		Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale, ACL: command.Scripting,
		Group: "scripting", Since: "5.0.0", Complexity: "O(1)",
		Summary: "Lists the subcommands.",
	}},
}}

// scriptLoad implements SCRIPT LOAD script. Reply: its SHA1.
func scriptLoad(c *frame) {
	s, known := c.scriptOf(c.Args[2], c.Rules(), true)
	if s == nil {
		return
	}
	if !known && !c.m.Scripting.load(s) {
		c.Error(errScriptsFull)
		return
	}
	c.BulkString(s.SHA)
}

// scriptExists implements SCRIPT EXISTS sha1 [sha1 ...].
func scriptExists(c *frame) {
	c.Array(len(c.Args) - 2)
	for _, sha := range c.Args[2:] {
		s := c.findScript(sha)
		c.Bool(s != nil && s.SHA == string(sha)) // in lower case, as in Redis
	}
}

// scriptShow implements SCRIPT SHOW sha1, which is Valkey's.
func scriptShow(c *frame) {
	if s := c.findScript(c.Args[2]); s != nil {
		c.BulkString(s.Body)
		return
	}
	c.Error(errNoScript)
}

// scriptFlush implements SCRIPT FLUSH [ASYNC | SYNC].
func scriptFlush(c *frame) {
	if !flushWords(c.Args) {
		c.Error(errScriptFlush)
		return
	}
	c.m.Scripting.scripts = scriptCache{}
	c.OK()
}

// flushWords reports whether the arguments of SCRIPT FLUSH are good.
func flushWords(args [][]byte) bool {
	return len(args) == 2 || len(args) == 3 && (call.IsWord(args[2], "ASYNC") || call.IsWord(args[2], "SYNC"))
}

const (
	errScriptsFull = "ERR the script cache is full: see SCRIPT FLUSH"
	errScriptFlush = "ERR SCRIPT FLUSH only support SYNC|ASYNC option"
)

// scriptKill implements SCRIPT KILL. Scripts in the log can't be ended: they end
// by themselves, at the same place on all replicas.
func scriptKill(c *frame) { c.aside(scriptKillAside) }

func scriptKillAside(c *AsideCall) { killScript(c, false) }

func (c *frame) aside(run func(*AsideCall)) {
	run(&AsideCall{Writer: c.Writer, Running: c.m.running, Stats: c.m.Stats, Now: c.Time})
}

func killScript(c *AsideCall, function bool) {
	if problem := c.Running.Kill(function); problem != "" {
		c.Error(problem)
		return
	}
	c.OK()
}

// scriptDebug implements SCRIPT DEBUG YES | SYNC | NO. There is no debugger: a
// script that waits for someone to look at it would hold up all replicas.
func scriptDebug(c *frame) {
	switch {
	case call.IsWord(c.Args[2], "NO"):
		c.OK()
	case call.IsWord(c.Args[2], "YES"), call.IsWord(c.Args[2], "SYNC"):
		c.Error("ERR this server has no debugger for scripts")
	default:
		c.Error("ERR Use SCRIPT DEBUG YES/SYNC/NO")
	}
}

// scriptHelp implements SCRIPT HELP.
func scriptHelp(c *frame) {
	c.Help("SCRIPT",
		"DEBUG (YES|SYNC|NO)", "There is no debugger: NO is accepted.",
		"EXISTS <sha1> [<sha1> ...]", "Return which scripts are in the script cache.",
		"FLUSH [ASYNC|SYNC]", "Empty the script cache. The two modes are the same.",
		"KILL", "End the read-only script that is running.",
		"LOAD <script>", "Put a script into the script cache without running it.",
		"SHOW <sha1>", "Return the text of a script in the script cache.",
	)
}
