// Package staging defines the data formats of an atomic restore, and the steps of its client.
//
// The tool sends each shard one stream of records, which an [Encoder] builds. Each replica keeps the stream
// in a [Spool] until it has loaded it. fsm/staging.go explains the protocol.
//
// A record consists of its [Kind], the length of its body in four big-endian bytes, and the body. The
// stream begins with [Definitions], continues with any number of [KindKeys] and [Part] records, and ends
// with [KindEnd]. It is part of the log and of snapshots, so a change needs a new feature level.
package staging
