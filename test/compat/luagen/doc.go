// Package luagen compares Quorate's Lua engine with that of redis-server 7.0 on generated programs.
//
// A seed determines a program. The program records values and caught error messages in a trace and
// returns it, or ends with an uncaught error or a value of any type. The two servers must send the
// same bytes. Line breaks and comments appear at random between tokens, so line numbers in messages
// are compared too. Every program terminates: loops are bounded, and function calls use up fuel.
//
// The grammar is in the directory grammar, and grammar.go describes its notation. Programs do not
// observe the following, because Quorate differs on purpose or Redis is not deterministic:
//
//   - The traversal order of keys that are not numbers, and the layout of a table with keys that
//     are tables or functions.
//   - Addresses, the bytes of string.dump, and the depth at which the stack overflows.
//   - Source text of more than 1 MiB.
//   - The garbage collector's results, weak tables, and the collector's effect on a table's layout.
//   - State that outlives a script: the settings of cjson, and math.random without a seed.
//   - The tables os and server, and the version constants, which Quorate has from later releases.
//   - The digits of a number that is passed to redis.call or returned as a double.
//   - The sign of a NaN that is computed from two NaNs.
//   - The last bits of inexact powers and transcendental functions.
//   - A generic for with more than three expressions, whose body Redis miscompiles.
//   - The unrelated variable that Redis may name if a generic for cannot call its iterator.
//   - An uncaught error that is a table without the field err, which crashes Redis 7.0.
//
// Any other difference is a bug: do not change the grammar to avoid it.
//
// To repeat a failure, use the command that it prints. To run a million programs:
//
//	make lua-programs LUA_PROGRAMS=1000000
//
// QUORATE_BIN selects another server binary. The flags are in luagen_test.go.
package luagen
