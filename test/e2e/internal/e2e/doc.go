// Package e2e provides the helpers that the end-to-end test packages share.
//
// A package calls Main from TestMain. A typical test starts servers with StartCluster,
// StartPlainNodes or StartStandalone, sends commands with Text or Reply, and waits for their
// effects with Eventually. Servers and connections are closed when the test ends.
//
// On a busy machine, an election can happen at any time. Text, Reply and Do therefore retry
// commands that were refused for that reason. Use Ask to see the first reply. To check that a fault
// loses no acknowledged write, run a Load across it.
//
// The helpers are separate from test/harness, which also serves benchmarks and other programs,
// because they fail tests directly and assume the timeouts of this suite. A helper that only one
// package uses belongs in that package.
package e2e
