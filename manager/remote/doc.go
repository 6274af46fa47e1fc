// Package remote is a client for the manager's REST API, and formats the responses as tables. It is
// what the commands of "quorate manager" and rladmin do, and knows no more of a manager than any
// other program could.
//
//   - client.go: how to reach a manager, and whom to trust
//   - refusal.go: errors, with what to do about them
//   - view.go: how a cluster is
//   - status.go: the tables of that; table.go: how a table is written
//   - crdbs.go: Active-Active databases and their tasks, as crdb-cli shows them
//   - log.go: what has happened
//   - membership.go, databases.go, shards.go, adopt.go, nodes.go, users.go: requests; wait.go: until they are done
package remote
