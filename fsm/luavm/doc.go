// Package luavm is a Lua 5.1 compiler and register machine for a replicated state machine. It
// computes what the Lua in Redis computes, identically on every architecture, within a budget of
// steps and memory.
//
// The alternative was to keep correcting gopher-lua from the outside (package fsm/lua). Its wrong
// results come from its compiler and its tables, which a caller cannot replace, and it allocates
// every number. The other Lua implementations for Go need cgo or implement later versions.
//
// No script can overflow the Go stack: calls between closures do not use it, and all other recursion
// is limited to about 200 levels.
//
//	values      value.go, strings.go, function.go, coroutine.go
//	tables      table.go; table_layout.go: placement and growth; table_order.go: traversal; arena.go
//	compiler    compile.go, compile_stmt.go, compile_expr.go, compile_cond.go, instruction.go
//	machine     state.go, execute.go, call.go, operators.go, budget.go, heap.go
//	errors      errors.go; position.go: lines and variable names; arguments.go: checks for natives
//
// Package syntax parses, number and fmath compute portably, and stdlib holds the libraries.
package luavm
