// Package lending exhaustively searches a model of cross-shard transactions, in which participants
// lock keys and transfer them to a coordinating shard (see node/lending). The search covers every
// order of events, with coordinators that fail at any step and messages that are delayed, lost or
// duplicated. It takes seconds to find bugs that random tests rarely reach.
//
// A shard is modelled as a log, and each step is one committed entry. Every command returns what it
// read and appends its own number to its keys, which exposes lost, duplicated and partial effects.
// At the end of each execution, the replies, their real-time order and the data must match one
// serial order, and no key lock or pending write-back may remain.
//
// TestModel covers locking, transfer and recovery message by message. TestWriteBackModel treats
// each request and its response as one step, and adds write-backs that carry commands: delegation,
// and the lock on all keys in its expiring and durable forms.
//
// Each case is searched with all rules of the protocol, and again without the rule that it tests.
// The second search must fail.
package lending
