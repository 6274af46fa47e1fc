// Package sentinelapi implements the commands and events of Redis Sentinel.
//
// Quorate's nodes elect their primary with Raft, but many applications ask a Sentinel for its
// address. This package presents the slot map and the Raft state in Sentinel's terms. It holds no
// elections of its own, and SENTINEL FAILOVER is a Raft leadership transfer.
//
// There are two kinds of Sentinel. [Embedded] runs inside a data node in plain mode and describes
// that node's server. [Process] is a standalone Sentinel, which joins each monitored server as a
// witness, maintains sentinel.conf and runs notification scripts. Both use the type service, which
// pings the nodes of one server, turns changes into events, and provides snapshots for replies.
//
// A Sentinel shares some table entries and INFO sections with an ordinary server. Package admin
// passes them in through [Host] and [ProcessOptions], so this package does not import admin.
// Placing the code above admin, in package sentinel, would avoid Host. But admin would then have to
// export its INFO and connection internals, and could not add SENTINEL to a data node's commands.
package sentinelapi
