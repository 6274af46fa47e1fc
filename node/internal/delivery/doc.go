// Package delivery carries published messages and keyspace events to the clients of all nodes of a
// plain server, in order.
//
// Each node has one acknowledged stream to every other node that has listeners, that is, subscribers
// or tracking clients. A shard's primary sends the messages of an entry while it applies the entry,
// so they are in commit order. Whatever could cause a later message at another node first waits for
// the acknowledgements (Hub.Await): a reply, locking a key for a cross-shard transaction, returning
// it, and handing a slot over. Nothing is sent to a node without listeners, and nobody waits for it.
//
// The alternative was to let every replica publish the messages of the entries that it applies. A
// reply would then wait for the slowest disk, and a stream would still be needed for nodes without a
// replica and for messages that are not in the log. It has one advantage, which is kept: replicas
// remember their recent messages, a new primary sends them again, and receivers drop the duplicates.
// So a failover loses no event of a committed write.
//
// A node that does not acknowledge in time is dropped, and misses messages. Its clients must know
// that, so it disconnects them when a sender reports the lapse, or when it is cut off from the others.
// After a lapse, it may also disconnect them instead of accepting old messages (inbox.beginResend). A
// sender that is itself cut off first tries to deliver its clients' messages late (hold.go).
package delivery
