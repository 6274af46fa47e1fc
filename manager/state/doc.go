// Package state defines the current and desired state of a cluster. A [State] is plain data: every
// [Machine], [Database], [User] and [Role], and an [Action] for each long-running operation. The
// package also validates these objects, and reports an invalid request as a [Problem].
//
// The whole state has one revision, and each change names the revision on which it is based.
// Concurrent changes therefore never mix: two databases cannot get the same port or memory. A
// revision per object would allow more changes per second, but the placement of a database depends
// on all others, and changes are rare.
//
// Package system stores the state. Each machine also keeps it in a file ([Load]), so that it can
// start its servers without a majority, and so that a lost system database can be rebuilt.
package state
