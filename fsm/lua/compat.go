package lua

import "github.com/quorate/quorate/fsm/shebang"

// This file keeps released names whose definitions have moved to package shebang.

// The values of Flags.
const (
	NoWrites       = shebang.NoWrites
	AllowOOM       = shebang.AllowOOM
	AllowStale     = shebang.AllowStale
	NoCluster      = shebang.NoCluster
	AllowCrossSlot = shebang.AllowCrossSlot
	Compat         = shebang.Compat
)

// Engine is the only engine that a library may name.
const Engine = shebang.Engine

// ScriptFlags returns the flags in a script's first line, or false if that line is invalid.
func ScriptFlags(body string) (Flags, bool) {
	flags, _, problem := shebang.Script(body)
	return flags, problem == ""
}
