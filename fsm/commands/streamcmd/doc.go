// Package streamcmd implements the stream and consumer group commands. The data structure is
// keyspace.Stream.
//
// Generated IDs depend only on replicated data, such as the time of the log entry and the stream's
// last ID. Delivery times also come from the log entry, so all replicas agree on both. XREADGROUP
// is a write, because it changes its group.
//
// Effects must not depend on the receiver's clock or memory layout. XADD is propagated with the
// generated ID, and approximate trimming as exact trimming. Deliveries and claims become XCLAIM and
// XGROUP SETID. Deletion policies, which Redis 7.0 does not support, become XDEL, XACK and XTRIM.
//
// In an active-active database, a stream has either one writing region, whose commands the others
// repeat, or is written by all regions and merged. In the second case, generated sequence numbers
// end in the region's number, so that they cannot collide. An entry may then arrive after a group
// has read past its ID, and XREADGROUP delivers such entries first.
package streamcmd
