// Package sentinel runs the program as a Sentinel, like redis-server sentinel.conf --sentinel.
//
// [Run] loads the configuration, opens the client port, and runs an [admin.SentinelProcess] until
// it is stopped. The configuration file must be writable, because a Sentinel stores its ID and the
// known nodes there. Like package server, this package only assembles parts. The commands and
// events are in admin/internal/sentinelapi, because data nodes provide them too.
//
// A Sentinel joins each monitored server as a witness: a Raft voter that serves no data. It asks
// the address in "sentinel monitor" where to join. After that, the witness finds the other nodes
// from its own files, so the Sentinel can restart while the primary is down. When a witness is
// removed, its files are moved aside instead of deleted, because they may hold the last writes of a
// lost server.
package sentinel
