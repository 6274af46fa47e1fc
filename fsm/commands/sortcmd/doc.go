// Package sortcmd implements SORT and SORT_RO. They accept lists, sets and sorted sets from package
// keyspace, and sort a copy of the elements. The order does not depend on the locale.
//
// SORT without STORE runs as a read. The exception is a compact sorted set, which SORT converts to
// the large encoding as Redis does, and which therefore needs a log entry. A read copies a large
// value in steps and sorts it without the shard's lock, unless it also needs other keys.
//
// BY and GET patterns read keys that the arguments do not name, so the user needs permission to
// read all keys. Cluster mode rejects such patterns. In plain mode with several shards, the command
// requests the keys through [call.ReadCall.KeyRequester].
package sortcmd
