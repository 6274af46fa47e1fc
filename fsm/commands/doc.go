// Package commands lists the built-in command families.
//
// Each family is a package in this directory. It exports one [call.Family] with its commands, and
// with its value types if it adds any. Families are written against package call, and import neither
// the state machine nor each other. Code that several of them need is in the internal directory.
//
// The families could register themselves when they are imported. A plain list was chosen because it
// shows in one place what the server contains.
//
// Some commands are not here, because they are part of the state machine: scripts, functions and ONCE
// run other commands, FLUSHALL and SWAPDB replace whole databases, and DUMP and RESTORE carry values
// between shards. Package fsm implements those.
package commands
