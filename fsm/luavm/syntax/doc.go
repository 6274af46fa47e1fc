// Package syntax parses Lua 5.1 source into a tree in which names are resolved and constant
// expressions are folded. Its error messages are those of Redis.
//
// Sequences of left-associative operators and of calls and indexes are flat lists. The depth of the
// tree is therefore bounded by MaxDepth, and its users can recurse without a check of their own.
//
// Each operation that can fail has the line that Redis reports for it. That is usually the line of
// the operation's last token, not its first.
package syntax
