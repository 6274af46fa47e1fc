// Package lua is the Lua engine for log entries below feature level 7. Its results must never
// change, including the wrong ones that UPGRADING.md lists. Only fsm/script calls it; the current
// engine is fsm/luavm.
//
// An [Interpreter] runs scripts on gopher-lua, with the libraries of package lualib and three
// restrictions. A meter inspects each instruction before it runs, charges it to a budget, and
// rejects forbidden operations. The server's tables are read-only. Base functions that expose
// addresses, read files or depend on the process are replaced or removed.
package lua
