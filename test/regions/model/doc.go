// Package model exhaustively searches a model of a multi-region database. The search covers every
// order of events, including delayed, lost and duplicated deltas, merges, wrong clocks, the loss of
// a region and the restore of one from a backup.
//
// The model works on hash slots. Which shard serves a slot matters only for transactions and for
// the tokens with which clients follow their writes. Each step is one committed entry of a region.
// A slot has one key with three CRDT elements: f is a string or counter, g is a member of a
// collection, and the third is the time to live. Stream consumer groups have a separate model in
// groups_test.go.
//
// To change the protocol, change protocol_test.go and guard each new requirement with rule("...").
// That call returns true, except in the search that omits the rule and must therefore fail. The
// cases are in cases_test.go, and the invariants in check_test.go.
package model
