// Package aof reads and writes the append-only files (AOF) of Redis 7. It handles files and the
// framing of commands, but does not interpret the commands.
//
// A [Dir] is a directory whose [Manifest] lists a base file and the incremental files that follow
// it. [Dir.Load] passes their content to a [Loader], and a [Reader] reads the commands of a single
// file. A [Keeper] keeps the directory up to date while a server runs, without blocking writes.
//
// These files cannot double as the Raft log. The effects of scripts and random commands are known
// only when an entry is applied, which is after its commit, so the state machine reports them
// separately. One directory receives the effects of all shards, because Redis loads only one.
//
// If effects are lost, the Keeper starts over with a new base file. It also does so at every start,
// because it cannot know which effects a crash kept from reaching the files.
package aof
