// Package luavm is a Lua 5.1 compiler and register machine for a replicated state machine. It
// computes what the Lua in Redis computes, identically on every architecture, within a budget of
// steps and memory.
//
// [Compile] turns source text into an immutable [Proto], which any number of interpreters can
// share. A [State] is one interpreter, and executes one run at a time within its [Limits]. Charges
// depend only on the script and its input, so every replica stops a script at the same instruction.
// A [Native] function, written in Go, must charge for any work that grows with its input.
//
// No script can overflow the Go stack: calls between closures do not use it, and all other
// recursion is limited to about 200 levels.
//
// The alternative is to correct gopher-lua from the outside, as package fsm/lua does. But its wrong
// results come from its compiler and its tables, which a caller cannot replace, and it allocates
// every number. The other Lua implementations for Go need cgo or implement later versions.
//
// Package fsm/lua remains only for log entries below feature level 7.
//
// Package syntax contains the parser, number and fmath the portable arithmetic, and stdlib the
// libraries.
package luavm
