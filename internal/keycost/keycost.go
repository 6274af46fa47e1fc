// Package keycost lets tests lower the cost of deriving keys from passwords. Only a build with the
// tag "hooks" can do so.
package keycost

// Cheap names an environment variable. If it is set, a build with hooks derives keys a hundred
// times faster. All nodes of a cluster must agree on it.
const Cheap = "QUORATE_FAULT_CHEAP_KEYS"
