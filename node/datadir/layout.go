package datadir

import (
	"path/filepath"
	"strconv"
)

// Values of the quorate-log-store directive.
const (
	LogShared = "shared" // one log for all Raft groups of the node (package wal)
	LogBolt   = "boltdb" // one raft-boltdb file per group
)

// Names in the data directory, next to node.json.
const (
	AddressesFile = "addresses.json" // peer addresses, for use before the slot map is readable
	DisplacedFile = "displaced.json" // records that another cluster has superseded this one
	NextIdentity  = "joining.json"   // the node's next identity, while it joins another server
	ReplacedDir   = "replaced"       // the node's data from before that join
	PoisonFile    = "poison.json"    // in a group's directory: operations to skip
	PromiseFile   = "promise.json"   // in a group's directory: its replica waits for the outcome of HALTED SKIP
)

// ControlGroup is the number of the Raft group that stores the slot map.
const ControlGroup = 0

// SharedLogDir returns the path of the shared log in a data directory.
func SharedLogDir(dir string) string { return filepath.Join(dir, "log") }

// GroupDir returns the path of a group's replica in a data directory.
func GroupDir(dir string, group uint32) string {
	return filepath.Join(dir, GroupPrefix+strconv.FormatUint(uint64(group), 10))
}

// GroupPrefix is the prefix of replica directory names.
const GroupPrefix = "group-"
