package core

import (
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// This file defines the messages with which a node finds out who is at a peer address. Nodes use
// them to form or join a cluster, to check whether a member is alive, and to locate members whose
// addresses have changed.

// Hello is a node's description of itself, in response to SvcHello.
type Hello struct {
	Node    string `json:"node"`
	Cluster string `json:"cluster"`
	Process string `json:"process"` // Generated at each start.

	Level rules.Level `json:"level,omitempty"` // The highest accepted level. Zero means the first.
	// Early releases omit the following fields.
	Self *slots.Node `json:"self,omitempty"` // The node's advertised description.
	Up   []string    `json:"up,omitempty"`   // The members that it is connected to.

	// It is alone and empty, and could join a cluster in cluster mode.
	Free bool `json:"free,omitempty"`
	// It is changing its cluster or has no slot map yet, so it may be empty and alone without Free.
	Unsettled bool `json:"unsettled,omitempty"`

	// Found has the addresses of the nodes in HelloRequest.Find, by ID.
	Found map[string][]string `json:"found,omitempty"`

	// Clusters from which its cluster was recovered.
	Supersedes []string `json:"supersedes,omitempty"`
	// It is superseded, so it neither serves nor admits nodes.
	Displaced bool `json:"displaced,omitempty"`
}

// HelloRequest is the request of SvcHello. Early releases send an empty one.
type HelloRequest struct {
	Self *slots.Node `json:"self,omitempty"` // The node's advertised description.
	// Nodes to locate. It includes the sender, to detect a duplicate of its ID.
	Find []string `json:"find,omitempty"`
}
