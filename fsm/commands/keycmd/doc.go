// Package keycmd implements the commands that work on keys of any type, such as DEL, EXPIRE,
// RENAME, COPY, SCAN and OBJECT. They operate on keyspace.DB and keyspace.Entry. DUMP, RESTORE and
// commands on whole databases, such as FLUSHALL, are in package fsm.
//
// EXPIRE and PEXPIRE are logged as PEXPIREAT. A new expiry is propagated as PEXPIREAT too, or as
// DEL if it has already passed. If the keys of a DEL are in several slots, secondary regions
// receive one DEL per key.
//
// KEYS, SCAN and RANDOMKEY iterate over the database directly. They must skip expired keys, and
// keys in a migrating slot that this shard does not serve. OBJECT IDLETIME and OBJECT FREQ report
// access statistics, which are not replicated.
package keycmd
