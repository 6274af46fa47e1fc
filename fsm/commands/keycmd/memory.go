package keycmd

import (
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
)

// memoryCommands holds MEMORY with its subcommands USAGE and HELP. The other subcommands describe
// the process, not a key, so they are not data commands.
var memoryCommands = []*call.Command{
	{Spec: command.Spec{
		Name: "MEMORY", Arity: -2,
		Group: "server", Since: "4.0.0", Complexity: "That of the subcommand.",
		Summary: "Reports memory usage.",
		Differs: "`STATS` describes the whole process. Fields for Redis's internal " +
			"structures are 0. The fields `resident.*` [account for its memory](install.md#where-the-memory-goes).\n" +
			"`DOCTOR` and `MALLOC-STATS` return different text than in Redis.",
	}, Sub: []*call.Command{
		{Read: memoryUsage, Bound: true, Seeks: true, Spec: command.Spec{
			Name: "USAGE", Arity: -3, Flags: command.ReadOnly,
			Keys:  []command.KeySpec{{Flags: command.KeyRO, Pos: 2, Step: 1}},
			Group: "server", Since: "4.0.0", Complexity: "O(1)",
			Syntax:  "key [SAMPLES count]",
			Summary: "Estimates the memory that a key and its value take.",
			Differs: "The result is Quorate's own estimate. `SAMPLES` has no effect.",
		}},
		{Read: memoryHelp, Spec: command.Spec{
			Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale,
			Group: "server", Since: "4.0.0", Complexity: "O(1)",
			Summary: "Lists the subcommands.",
		}},
	}},
}

// memoryUsage implements MEMORY USAGE key [SAMPLES count]. Reply: the size in bytes, or null if the
// key is missing. Values track their size, so count is validated but not used.
//
// Source: Redis 7.0 docs for MEMORY USAGE.
func memoryUsage(c *call.ReadCall) {
	for i := 3; i < len(c.Args); i += 2 {
		if !strings.EqualFold(string(c.Args[i]), "SAMPLES") || i+1 == len(c.Args) {
			c.Error(call.ErrSyntax)
			return
		}
		n, ok := c.IntArg(i + 1)
		if !ok {
			return
		}
		if n < 0 {
			c.Error(call.ErrSyntax)
			return
		}
	}
	if e := c.Peek(c.Args[2]); e != nil {
		c.Int(int64(e.MemUsage()))
		return
	}
	c.Null()
}

// memoryHelp implements MEMORY HELP.
func memoryHelp(c *call.ReadCall) {
	c.Help("MEMORY",
		"USAGE <key> [SAMPLES <count>]", "Estimate of the bytes that a key and its value take. <count> changes nothing.",
	)
}
