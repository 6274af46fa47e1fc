// Package listcmd implements the list commands, including the blocking ones. The data structure is
// keyspace.List. Package pop contains the code that is shared with sorted sets.
//
// A blocking command is logged as it is. On every replica, it pops whatever is available at its
// position in the log, which may be nothing. Only the primary keeps the client waiting. What the
// command has done is propagated as a non-blocking command, such as LPOP or LMOVE. LMOVEM is
// propagated as a pop and a push, because Redis 7.0 does not support it.
//
// In an active-active database, writes record the positions at which they insert and remove
// elements. LINSERT, LREM and LTRIM do so in their handlers, because those positions cannot be
// derived from the arguments afterwards.
package listcmd
