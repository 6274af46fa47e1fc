// Package datadir manages a node's data directory: the node's identity, the lock and the file
// layout.
//
// identity.go has node.json, which a node writes before it uses what it says; layout.go the names of what is beside it; log.go
// what logs of either kind have in common; poison.go which entries a group leaves out; addresses.go where other nodes were found; files.go the lock, and files that a crash
// leaves old or new, never half.
package datadir
