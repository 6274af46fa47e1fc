package fsm

import (
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
)

// There are two Lua engines: gopher-lua below the feature level rules.LuaEngine, and Quorate's own
// from then on. Old log entries must keep their effect, so both remain. This file switches a shard
// to the new one during an upgrade.
//
// A script runs on the Lua engine of its log entry. The names and flags of functions come from the
// engine of the shard's level, which only rises, so that a replica that replays the log and one
// that restores a snapshot list the same functions.

// raiseLevel raises the shard's feature level. If that changes the Lua engine, it loads the
// libraries into the new one, and warns of the libraries and scripts that no longer compile.
func (sc *Scripting) raiseLevel(level rules.Level) {
	m := sc.m
	switches := level.Has(rules.LuaEngine) && !m.level.Has(rules.LuaEngine)
	if m.level = max(m.level, level); !switches {
		return
	}
	old := m.libraries.list
	m.libraries = libraries{}
	for _, lib := range old {
		m.libraries.push(sc.atLevel(lib.Library))
	}
	for _, s := range sc.scripts.order {
		if err := s.Compile(level); err != nil {
			sc.warn(fmt.Sprintf("cached script %s is kept but cannot run: %v", s.SHA, err))
		}
	}
}

// atLevel returns a library with its functions at the shard's level, and warns if they cannot run.
func (sc *Scripting) atLevel(lib *script.Library) library {
	functions, err := sc.m.interp.Functions(lib, sc.m.level)
	if err != nil && len(functions) > 0 && sc.m.level.Has(rules.LuaEngine) {
		sc.warn(fmt.Sprintf("function library %s is kept but cannot run: %v. Correct it and use FUNCTION LOAD REPLACE.", lib.Name, err))
	}
	return library{lib, functions}
}

func (sc *Scripting) warn(text string) {
	const warning = 3 // redis.LOG_WARNING
	if sc.m.ScriptLog != nil {
		sc.m.ScriptLog(warning, text)
	}
}

// NeedsEngine reports whether a batch would run or compile a script on the old engine, although the
// cluster's level already selects the new one. An entry of that level must then be applied first.
// The store checks this before reads, because they log no entry that would switch the engine.
func (sc *Scripting) NeedsEngine(u *Unit, level rules.Level) bool {
	return !sc.m.level.Has(rules.LuaEngine) && level.Has(rules.LuaEngine) && usesScripts(u.Ops)
}

func usesScripts(ops []Op) bool {
	return slices.ContainsFunc(ops, func(op Op) bool {
		return op.Cmd != nil && op.Cmd.Group == "scripting" || usesScripts(op.Tx)
	})
}
