package core

import (
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// Hello is how a node presents itself to one that doesn't know it.
type Hello struct {
	Node    string `json:"node"`
	Cluster string `json:"cluster"`
	Process string `json:"process"` // drawn at each start

	Level rules.Level `json:"level,omitempty"` // the highest that the node agrees to; 0: the first
	// Nodes of the first releases don't say these.
	Self *slots.Node `json:"self,omitempty"` // what the node is called
	Up   []string    `json:"up,omitempty"`   // nodes of its map that it is connected with

	Free bool `json:"free,omitempty"` // the node is alone and has no keys, and would join others in cluster mode

	// Found has where the nodes that are looked for have answered, by ID.
	Found map[string][]string `json:"found,omitempty"`

	Supersedes []string `json:"supersedes,omitempty"` // clusters from which the node's own was recovered
	Displaced  bool     `json:"displaced,omitempty"`  // the node serves nobody and takes nobody in: see displaced.go
}

// HelloRequest is what a node says that asks another who it is. Nodes of the first releases say nothing.
type HelloRequest struct {
	Self *slots.Node `json:"self,omitempty"` // what the node is called
	Find []string    `json:"find,omitempty"` // nodes that it looks for: itself is one, as another may have its ID
}
