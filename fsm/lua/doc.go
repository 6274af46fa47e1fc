// Package lua is the Lua engine for log entries below feature level 7. Its results must never
// change, including the wrong ones that UPGRADING.md lists. Only fsm/script calls it; the current
// engine is fsm/luavm.
//
// The interpreter is gopher-lua. Beside the libraries (package lualib) three
// things are this package's own: before every instruction a meter looks at what
// is about to be executed, charges a budget, and refuses what may not be done
// (meter.go); tables that belong to the server are read-only; and the base
// functions that show addresses, read files or depend on the process are
// replaced or missing.
package lua
