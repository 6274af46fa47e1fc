// Package aof reads and writes the append-only directory of Redis 7. It handles the manifest, which
// lists a base file and its increments (manifest.go, dir.go), reads the commands in these files
// (reader.go, load.go), and keeps the directory up to date while a server runs (keeper.go). It
// knows files and commands, not what they mean.
//
// The files can't be the Raft log itself: the effects of random commands and scripts are known only when an entry is
// applied, after its commit. So the machine notes effects (fsm/feed.go), and one directory takes those of all groups, as no server
// loads several. Where effects are missing it begins anew with a base, and so it does at each start: nobody knows what a
// crash has kept from the copy.
package aof
