package fsm

import (
	"bytes"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// A script that uses undeclared keys of other shards is rolled back, and retried with those keys.
// If it keeps needing more, its node takes the lock on all keys ("holds" all shards). This file
// makes the retries repeatable. A shard's "script time" is what TIME returns in its scripts.
//
// A script may derive undeclared keys from TIME, math.random or SPOP. Each run would then want other
// keys than the one before. So once all shards are held for such a script, its runs are pinned:
//
//	#pin <seed> <microseconds>    the rest of the transaction has these random numbers and this time
//
// The time is later than every shard's script time, and no other script runs during the hold, so TIME
// still rises.
//
// The file also has what #pin shares with other internal operations that prepare a script's retry:
// the state that they set (txScope), and the functions that put them before a client's command.

var pinCommand = &Command{Write: onWrite(pin), Level: rules.KeyDiscovery, Forwardable: true, Spec: command.Spec{Name: "#PIN", Arity: 3}}

// Pin returns the operation that fixes the random numbers and the script time of a transaction's
// later operations.
func Pin(seed uint64, micros int64) Op {
	return Op{Cmd: pinCommand, Slot: -1, Args: [][]byte{[]byte("#pin"), strconv.AppendUint(nil, seed, 10), strconv.AppendInt(nil, micros, 10)}}
}

// pin implements #pin.
func pin(c *frame) {
	seed, err1 := strconv.ParseUint(string(c.Args[1]), 10, 64)
	micros, err2 := strconv.ParseInt(string(c.Args[2]), 10, 64)
	if tx := &c.m.tx; c.m.inTx && err1 == nil && err2 == nil {
		tx.seed, tx.micros = NewRand(seed), micros
	}
	c.OK()
}

// txScope is what the internal operations of a transaction set for its scripts. It ends with the
// transaction.
type txScope struct {
	seed    *Rand             // see #pin; nil: the entry's
	micros  int64             // see #pin; 0: the shard's script time
	answers map[string][]byte // replies to scripts' calls of PUBSUB and COMMAND (script_queries.go)
	wanted  *wantedKeys       // keys and replies that a retry needs; nil unless onlyReads
}

// onlyReads reports whether all of a client's commands in a transaction are reads. Only the replica
// that answers runs them, so that replica alone can refuse the transaction without diverging from
// the others. It does so if a read lacks something, such as a key of another shard, and requests
// that for the retry (txScope.wanted).
func onlyReads(tx []Op) bool {
	for i := range tx {
		if tx[i].Writes() && !tx[i].Internal() {
			return false
		}
	}
	return true
}

// Prefixed returns a transaction that runs internal operations (steps), such as #pin, and then a
// command or a transaction. What the steps set lasts only for their transaction, so even a single
// command must be wrapped in one. Unprefixed hides this from the client.
func Prefixed(op Op, steps []Op) Op {
	tx := Op{Slot: op.Slot, Across: op.Across, Also: op.Also, Watch: op.Watch, Tx: steps[:len(steps):len(steps)]}
	if op.Tx != nil {
		tx.Tx = append(tx.Tx, op.Tx...)
		return tx
	}
	op.Also, op.Watch = nil, nil
	tx.Tx = append(tx.Tx, op)
	return tx
}

// Unprefixed extracts the reply of op from that of Prefixed, given the number of prefixed
// operations. If the whole transaction was refused or aborted, it returns that reply, without the
// EXECABORT prefix if the client sent a single command.
func Unprefixed(reply []byte, op *Op, steps int) []byte {
	if steps == 0 || len(reply) == 0 || reply[0] != '*' || reply[1] == '-' {
		if text, is := bytes.CutPrefix(reply, []byte("-"+errExecRefused)); is && op.Tx == nil {
			return append([]byte("-"), text...)
		}
		return reply
	}
	rest := reply[resp.HeadLen(reply):]
	for range steps {
		rest = rest[resp.Len(rest):]
	}
	if op.Tx == nil {
		return rest
	}
	var w resp.Writer
	w.Array(len(op.Tx))
	return append(w.Buf, rest...)
}
