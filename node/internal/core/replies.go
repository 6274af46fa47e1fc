package core

import (
	"errors"
	"time"

	"github.com/quorate/quorate/slots"
)

// ErrUnknownNode means that the cluster has no node with the given ID.
var ErrUnknownNode = errors.New("no such node")

// ErrClusterDown is Redis's reply for an unavailable slot.
const ErrClusterDown = "CLUSTERDOWN The cluster is down"

// errRemoved is the reply to commands at a node that was removed.
const errRemoved = "CLUSTERDOWN This node was removed from the cluster. Run CLUSTER RESET so that it can rejoin as a new node"

// errRemovedPlain is errRemoved in plain mode.
const errRemovedPlain = "CLUSTERDOWN This node was removed from its server. Run REPLICAOF to " +
	"rejoin that server, or delete its data to start a new one"

// Upstream describes a replica's link to its primary.
type Upstream struct {
	Primary *slots.Node // Nil if it was never known.
	Heard   time.Time   // The last contact, or zero.
	Up      bool
	Syncing bool // A full sync is in progress.
}

// ErrLoading is Redis's reply while it loads.
const ErrLoading = "LOADING Redis is loading the dataset in memory"

// ErrNoReplica means that a peer asked for data of a shard that is not open here.
var ErrNoReplica = errors.New("this node currently has no data")
