package fsm

import (
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/shebang"
)

// A script that says what it does, by a first line "#!lua", or a function is
// refused as a whole when memory is short, unless its flags say that it needs
// none. Of other scripts those commands are refused that may need memory, until
// the first write: see scriptHost.Call.
//
// Source: "Scripting with Lua", script flags, in the Redis 7.0 docs, and script.c.

// scriptNeedsMemory reports whether the step runs a script that may need memory,
// by its flags.
func (sc *Scripting) scriptNeedsMemory(op *Op) bool {
	if len(op.Args) < 2 {
		return false
	}
	f, ok := hooksOf(op.Cmd).flags(sc.m, op.Args)
	return ok && f&(shebang.Compat|shebang.AllowOOM|shebang.NoWrites) == 0
}

// ScriptAccess returns what a command does to the data: what its table entry says, or, if it runs a script that has
// flags, what these say. known is false if the machine doesn't have the script that the arguments name.
func (sc *Scripting) ScriptAccess(cmd *Command, args [][]byte) (a command.Access, known bool) {
	if !cmd.RunsScript() || len(args) < 2 {
		return cmd.Access(), true
	}
	f, known := hooksOf(cmd).flags(sc.m, args)
	switch {
	case !known, f&shebang.Compat != 0:
		return cmd.Access(), known
	case f&shebang.NoWrites != 0:
		return command.AccessReads, true
	}
	return command.AccessWrites, true
}

func evalFlagsOf(_ *Machine, args [][]byte) (shebang.Flags, bool) {
	flags, _, problem := shebang.Script(string(args[1]))
	return flags, problem == ""
}

func evalshaFlagsOf(m *Machine, args [][]byte) (shebang.Flags, bool) {
	if s := m.Scripting.scripts.find(args[1]); s != nil {
		return s.Flags, true
	}
	return 0, false
}

func fcallFlagsOf(m *Machine, args [][]byte) (shebang.Flags, bool) {
	if f := m.libraries.functions[strings.ToLower(string(args[1]))]; f != nil {
		return f.Flags, true
	}
	return 0, false
}

// scriptHooks are the operations that differ between EVAL, EVALSHA and FCALL.
type scriptHooks struct {
	// flags returns the flags of the script that args name, or false if it is unknown.
	flags func(m *Machine, args [][]byte) (shebang.Flags, bool)
	// try runs the script as a read, and wrote reports that this is not worth trying.
	try   func(*frame)
	wrote func(m *Machine, args [][]byte) bool
}

// hooksOf returns the hooks of a command that runs a script.
func hooksOf(cmd *Command) scriptHooks {
	switch cmd.Script {
	case call.ScriptBody:
		return scriptHooks{evalFlagsOf, evalTried, evalWrote}
	case call.ScriptDigest:
		return scriptHooks{evalshaFlagsOf, evalshaTried, evalshaWrote}
	case call.FunctionName:
		return scriptHooks{fcallFlagsOf, fcallTried, fcallWrote}
	}
	panic("fsm: " + cmd.Name + " runs no script")
}
