// Package stringcmd implements the string and bitmap commands, including counters and conditional
// writes. A string is stored directly in a keyspace.Value.
//
// Relative expiries are logged and propagated as absolute times. Floating-point increments use
// keyspace.Extended, which gives the same digits on every processor, and are propagated as SET.
// Commands and options that Redis 7.0 does not support are propagated as SET or DEL. A BITFIELD
// that only has GET runs as a read.
//
// A short command such as SETBIT or SETRANGE can allocate a very large string, and a replica cannot
// refuse it once it is committed. Such commands declare their memory in advance with
// call.Command.Needs.
//
// In an active-active database, counters record increments instead of values, so that concurrent
// increments add up. Other regions may repeat APPEND, SETRANGE, SETBIT and BITFIELD instead of
// receiving the whole string.
package stringcmd
