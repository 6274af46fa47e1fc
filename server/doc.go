// Package server assembles a server and manages its lifecycle.
//
// [Run] loads a configuration and serves clients until it is stopped. It also adjusts process-wide
// settings, such as signal handling and garbage collection, so run one server per process.
//
// The server is built from the bottom up: the command table, users and metrics first, then the node
// with its files, Raft groups and peer port, and then the client sessions. The client port is bound
// before the node opens, so that a second process on that port fails before it touches the data.
//
// Shutdown runs from the top down. The node hands over its leadership while clients are still
// connected, so that they are redirected instead of finding a closed port. The sessions close next,
// then the log archive, AOF and RDB files receive the last writes, and the node closes last.
//
// This package translates directives into the options of each part, and forwards later changes from
// CONFIG SET. The parts could instead start themselves from the configuration, but the order of
// startup and shutdown would then be spread over many packages.
package server
