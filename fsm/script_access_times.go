package fsm

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/rules"
)

// This file keeps scripts that call OBJECT IDLETIME or OBJECT FREQ from making replicas diverge. It
// concerns logged scripts, which are in the Raft log and run on every replica.
//
// Each replica tracks its own accesses, so those commands reply differently on each. After such a
// call, the script may take another path on each replica, so the rest of it must have no effect. It
// cannot write or publish. Nor can it request what its shard lacks, such as an undeclared key of
// another shard, or the other shards' results for KEYS. Such a request rolls the script back to a
// savepoint for a second run (undeclared_keys.go), which would undo its earlier writes on only some
// replicas.
//
// Refusing the calls would break scripts that only read, because those are logged too in a
// transaction, across shards, and when memory is full. Logging the primary's reply, as for PUBSUB
// (script_queries.go), would give every script with the word OBJECT a savepoint and a second run.

const errScriptAccessTimes = "OBJECT IDLETIME and OBJECT FREQ differ between replicas, so after them a script can only read " +
	"its declared keys, and ONCE and FENCE ATTACH refuse them: call them from the client, or with EVAL_RO or FCALL_RO"

// readsAccessTimes reports whether a logged script is about to call OBJECT IDLETIME or FREQ.
func (h *scriptHost) readsAccessTimes() bool {
	return (h.cmd.Name == "IDLETIME" || h.cmd.Name == "FREQ") && h.logged() && h.rules().Has(rules.AccessTimes)
}

// mayDiverge reports whether the data command that is about to run could make the replicas diverge.
// After the script has seen access times, any write could. So could the call of OBJECT itself, if
// the script runs under ONCE, which stores its reply for retries, or under FENCE ATTACH, which
// attaches the keys that it writes to a lease.
func (h *scriptHost) mayDiverge() bool {
	if h.sawAccess {
		return h.cmd.Write != nil || h.cmd.Logged != nil
	}
	return h.readsAccessTimes() && (h.read.recorded || h.read.m.leases.attaching != nil)
}

// dispatchAfterAccess runs a command of a script that has seen access times, in place of dispatch.
// Of the commands that do not work on data (h.session), such as PUBLISH, it allows only four
// harmless ones. A command that would request something is refused.
func (h *scriptHost) dispatchAfterAccess(args [][]byte, proto int) (reply []byte, refused string) {
	is := func(name string) bool { return call.IsWord(args[0], name) }
	if h.session != nil && !is("TIME") && !is("SELECT") && !is("PING") && !is("ECHO") {
		return nil, errScriptAccessTimes
	}
	if h.wanted() != nil { // Collect its requests separately, so that they cause no rollback.
		defer func(w *wantedKeys) { h.read.wanted = w }(h.read.wanted)
		h.read.wanted = &wantedKeys{}
	}
	if reply, refused = h.dispatch(args, proto); h.wanted().any() {
		return nil, errScriptAccessTimes
	}
	return reply, refused
}
