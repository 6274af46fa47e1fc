package core

import (
	"errors"
	"time"

	"github.com/quorate/quorate/slots"
)

// ErrUnknownNode says that the cluster has no node with an ID.
var ErrUnknownNode = errors.New("no such node")

// ErrClusterDown is Redis's reply while nobody serves a slot.
const ErrClusterDown = "CLUSTERDOWN The cluster is down"

// errRemoved is the reply to commands at a node that was removed.
const errRemoved = "CLUSTERDOWN This node was removed from the cluster. Run CLUSTER RESET so that it can rejoin as a new node"

// errRemovedPlain is errRemoved in plain mode.
const errRemovedPlain = "CLUSTERDOWN This node was removed from its server. Run REPLICAOF to " +
	"rejoin that server, or delete its data to start a new one"

// Upstream is the primary of a node that is a replica.
type Upstream struct {
	Primary *slots.Node // nil: it was never known
	Heard   time.Time   // from it; zero: never
	Up      bool
	Syncing bool // the whole state comes
}

// ErrLoading is Redis's reply while it loads.
const ErrLoading = "LOADING Redis is loading the dataset in memory"

var ErrNoReplica = errors.New("this node currently has no data")
