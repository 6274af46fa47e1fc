// Package databases tests the manager through its public interfaces while machines fail. The main
// test creates, changes, moves and deletes databases in an order determined by a seed, while
// clients write to each of them. In the end, no acknowledged write may be missing, and every
// database must be in its desired state.
//
// Other tests cover alerts and events, requests that cannot be satisfied or have surprising
// effects, CA rotation, and the real or apparent loss of most machines. They also create
// multi-region databases with crdb-cli and /v1/crdbs, and lose one of their clusters.
package databases
