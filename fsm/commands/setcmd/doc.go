// Package setcmd implements the set commands. The data structure is keyspace.Set, which is either
// an intset or a dictionary. Clients can see the encoding, so SPOP and the commands that store a
// result choose their algorithms to produce the same encoding as Redis 7.0.
//
// SPOP picks members with the log entry's random seed, so all replicas remove the same ones. The
// receivers of effects do not have that seed, so SPOP is propagated as SREM or DEL.
//
// In an active-active database, each member is merged separately. SADD also records members that
// already exist, because another region may remove them concurrently.
package setcmd
