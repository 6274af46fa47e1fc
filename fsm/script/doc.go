// Package script runs Redis scripts and functions inside the state machine. Every replica runs them
// from the log, so a run depends only on the script, its arguments and the replies of its commands,
// and it always ends.
//
// The feature level of the log entry selects the engine: fsm/luavm from rules.LuaEngine on, and
// gopher-lua (fsm/lua) before. A Script or Library holds source text, and is compiled for an engine
// when that engine first needs it. Converting them once at the switch would not be enough, because
// a primary that has not yet learned of the new level can still write entries of the old one.
//
//	script.go, library.go   what clients load, for both engines; queries.go inspects the source
//	run.go                  Interpreter, Call and Host
//	legacy.go               the only caller of the old engine
//	sandbox.go              the globals of the current engine; redis.go, register.go, random.go
//	command.go              redis.call, and replies as Lua values; reply.go: Lua values as replies
package script
