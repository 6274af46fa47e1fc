// Package restores runs the steps of an atomic restore at all shards, for the STAGE command.
//
// The client's node keeps no state, so a client can continue through another one. fsm/staging.go
// explains the protocol.
package restores
