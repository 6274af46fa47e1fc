// Package stdlib implements the Lua libraries that Redis gives to scripts: the base functions,
// coroutine, string, table, math, bit, struct, cjson and cmsgpack. Results and error messages are
// those of Redis 7.0, including its quirks, and every function charges for its work.
//
// The libraries of the old engine (fsm/lua/lualib) implement the same specifications. The two share
// no code on purpose: the old results must never change, while these are corrected and tuned.
//
// The redis table, os.clock and math.random depend on the server, and are in package fsm/script.
package stdlib
