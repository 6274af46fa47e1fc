// Package local holds the parts of a state machine that belong to one process and are not
// replicated: its counters, and the scripts that are running.
//
// They can be used without a shard's lock, which a running script holds. That lets SCRIPT KILL,
// FUNCTION STATS and INFO answer while a script runs.
package local
