// Package settings replicates configuration directives and ACL users to all nodes.
//
// Both are stored in the slot map with a revision. [Settings] commits a change through the control
// group and waits until the reachable nodes have applied it. Sending the change directly to each
// node would be simpler, but a node that is down would miss it, and concurrent changes would have
// no common order.
//
// The package does not interpret directives. The server supplies the functions that validate and
// apply them. [OperatorTerms] fences programs that manage a server, so that a replaced manager
// cannot make further changes.
package settings
