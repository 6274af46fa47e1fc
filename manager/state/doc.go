// Package state defines the current and desired state of a cluster: its machines, its databases,
// and the changes in progress. It is plain data with pure functions.
//
// All of it is one value with one revision. Who changes it says which revision the change was made from, so two changes never mix:
// of a hundred databases that are created at once none gets the port or the memory of another. Each object could have had a revision
// of its own, for more changes a second; but a place for a database depends on all others, and people make few changes.
//
//   - state.go: the objects
//   - database.go: what may be wanted of a database, and what is wrong with a request
//   - ports.go: which a database can have, and machines with one address
//   - names.go: the names of machines and zones
//   - identity.go: certificates that people hand in
//   - adoption.go: a server whose place a database takes, and the ports that both need
//   - roles.go, users.go: who may do what; lockout.go: when names of users are locked
//   - action.go: the list of what takes a while
//   - recovery.go: what changes when most machines or members are gone for good
//   - file.go: the copy that each machine keeps
package state
