// Package membership manages how nodes join and leave a cluster.
//
// [Bootstrap] forms a new cluster and admits nodes. [Join] moves a running node into another
// cluster, for CLUSTER MEET and REPLICAOF. [Departures] moves the nodes of an empty cluster during
// a merge. [Removal] drains and removes nodes. [Replacement] lets a node with a new disk take the
// place of its predecessor. [Replication] presents a plain-mode cluster as a primary with replicas.
// [Addresses] discovers where the members are, and [LinkSecurity] manages the credentials with
// which they authenticate.
//
// The package prevents two clusters from serving the same clients. A new node at a missing member's
// address joins before it serves, and nodes of a superseded cluster stop serving. A node that has
// sent a join request counts as a member until the outcome is certain. Each change of identity is
// persisted first and resumes after a crash.
//
// A node changes its cluster by closing and reopening its replicas. Restarting the process would be
// simpler, but would close client connections, which Redis keeps open. This package decides only
// which nodes are members. Package placement then moves the replicas and votes.
package membership
