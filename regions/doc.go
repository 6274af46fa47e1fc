// Package regions replicates a database between regions. Each region is a separate server in plain
// mode, with any number of nodes and shards. Raft does not span regions, because every write would
// then wait for a distant majority, and a disconnected region would stop.
//
// Initially, one primary region ("home" in the code) executes all writes. Secondary regions
// ("copies") answer reads locally, forward writes to it, and can be promoted. In an active-active
// database all regions write, except for key patterns that are assigned to one region.
//
// Each node has one [Regions], which implements the REGIONS command, routes the commands of
// sessions, and runs the background tasks. The region membership (package roster) is stored in the
// first shard. Regions authenticate with a shared secret, and exchange their memberships in
// heartbeats.
//
// # Replication
//
// The primary of each shard compares the version vectors of its slots with those of the writing
// regions, and then fetches their deltas ("pieces"). If it has missed deltas, it fetches the whole
// slot. After any error or change, it starts again with the comparison.
//
// A delta waits in a reorder buffer until the rest of its transaction, and the writes that
// it depends on, have arrived. Other slots proceed meanwhile. Complete transactions are applied
// atomically, even across shards. The wait is bounded: if a part cannot arrive, for example because
// a slot copy has replaced it, the other parts are applied without it (see release.go).
//
// A forwarded write is normally acknowledged after it has been replicated back, so that clients
// read their own writes. If that takes too long, the write is acknowledged anyway, and reads of its
// slot take a slower path until it arrives (see pending.go).
//
// # Invariants
//
//   - Only one region at a time writes a key that has a primary region. A new primary region starts
//     writing when all others have adopted its membership, and it has received everything that they
//     had until then.
//   - Until several regions have written, the states of a slot form a chain: of any two regions,
//     one has all the writes of the other. A restore from older files or a promotion can break that
//     chain (see prevails). Active-active writing starts when all have the same state.
//   - Replicated data is committed together with its slot's version vector, and only if the shard
//     still has the membership under which the data was fetched. A new primary therefore needs only
//     the vectors to resume.
//   - No writes are queued for a disconnected region. Only expired keys that it may have renewed
//     are retained.
//   - Nothing is ever replicated again directly from a removed region.
package regions
