// Package pop implements the multi-key and blocking pops that lists and sorted sets share. Commands
// such as LMPOP, ZMPOP, BLPOP and BZPOPMIN all pop from the first existing key. This package parses
// their arguments, tries the keys in order and blocks the client. The family supplies a function
// that removes the elements, writes the reply and propagates the change.
//
// Blocking is not part of the replicated state. Every replica pops whatever is available at the
// command's position in the log. If there is nothing, only the primary keeps the client waiting,
// and runs the command again when a key is ready.
package pop
