// Package script runs Redis scripts and functions inside the state machine. Every replica runs them
// from the log, so a run depends only on the script, its arguments and the replies of its commands,
// and it always ends.
//
// An [Interpreter] executes a [Call] in a sandbox. It passes each redis.call to a [Host], and
// converts between replies and Lua values. It reuses memory, but no run depends on an earlier one.
//
// The feature level of the log entry selects the engine: fsm/luavm from rules.LuaEngine on, and
// gopher-lua (fsm/lua) before. A [Script] or [Library] holds source text, and is compiled for an
// engine when that engine first needs it. Converting them once at the switch would not be enough,
// because a primary that has not yet learned of the new level can still write entries of the old
// one.
package script
