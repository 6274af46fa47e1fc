package dispatch

import (
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
)

// A script may use keys that it has not declared. If one is in another shard, the script is rolled
// back and requests the key, so that the next attempt can lock and transfer it. Scripts request the
// results of commands such as KEYS and PUBSUB in the same way.
//
// This file supplies what scripts request. Each attempt reveals some of a script's undeclared keys,
// and the search for the rest escalates in three stages:
//
//  1. The script runs again with the keys that it has requested.
//  2. Every few attempts, it gets a dry run on copies of the values (fsm/discover.go). The copies have
//     a budget that doubles, so that a large value is not copied for a script that is almost done.
//  3. All shards are paused, and its time and random numbers are fixed, so that it keeps requesting the
//     same keys. A script that asks which keys exist starts here, to get the answer of one instant.

const (
	maxFreeTurns   = 30 // Attempts before the shards are paused (stages 1 and 2).
	maxPausedTurns = 20 // Attempts during the pause (stage 3).

	dryRunEvery = 3       // Attempts.
	firstBudget = 4 << 20 // Bytes.

	// A query is a script's call of PUBSUB or COMMAND, which the client's node answers.
	maxQueryTurns = 100      // Attempts. Queries can depend on earlier answers.
	maxQueryBytes = 16 << 20 // Of all answers for one operation.
)

// MaxDryRunBytes limits the values that a dry run copies.
const MaxDryRunBytes = 1 << 30

const (
	errUndeclared errorReply = "ERR The script's undeclared keys could not be determined, nothing was executed: " +
		"declare them, or give them one hash tag"
	errOutOfReach errorReply = "ERR The command uses keys of another shard that it does not declare, nothing was " +
		"executed: give them one hash tag, or send it to the primary without CLIENT TRACKING"
	errQueries errorReply = "ERR The script's calls of PUBSUB or COMMAND return too much data, or their arguments " +
		"change with each run (TIME, random values); nothing was executed"
)

// addKeys prepares the next attempt of a script that has requested keys, or has asked which keys
// exist (w.Questions).
func (t *task) addKeys(w *fsm.Wants) error {
	if t.shards == nil {
		// The operation was sent to a fixed shard or region. It continues as a cross-shard
		// transaction if the caller offers that, unless that would let a read-only client's script
		// write.
		if t.run, t.across = t.across, nil; t.run == nil || t.batch.ReadOnly && t.op.Writes() {
			return errOutOfReach
		}
		return nil
	}
	turn := t.freeTurns
	if len(w.Questions) > 0 || turn >= knob.FreeTurns.Of(maxFreeTurns) || t.shards.Paused() {
		return t.addKeysPaused(w)
	}
	t.freeTurns++
	t.shards.Learn(t.op, w.Keys)
	if AddKeys(t.op, w.Keys); turn%dryRunEvery != dryRunEvery-1 {
		return nil
	}
	return t.dryRun(min(int64(knob.DryRunBytes.Of(firstBudget))<<(turn/dryRunEvery), MaxDryRunBytes))
}

func (t *task) addKeysPaused(w *fsm.Wants) error {
	turn := t.pausedTurns
	if t.pausedTurns++; turn == maxPausedTurns {
		return errUndeclared
	}
	if turn == 0 {
		if err := t.shards.Pause(); err != nil {
			return err
		}
		pin, err := t.shards.Pin()
		if err != nil {
			return err
		}
		t.pin = pin
	}
	for i := range w.Questions {
		answers, err := t.shards.Ask(&w.Questions[i])
		if err != nil {
			return err
		}
		t.askedKeys = true
		t.prefix = append(t.prefix, fsm.SeenSteps(&w.Questions[i], answers)...)
	}
	if AddKeys(t.op, w.Keys); turn%dryRunEvery != 1 {
		return nil
	}
	return t.dryRun(MaxDryRunBytes)
}

func (t *task) dryRun(budget int64) error {
	keys, err := t.shards.DryRun(t.next(), budget)
	if err != nil {
		return errorReply(err.Error())
	}
	AddKeys(t.op, keys)
	return nil
}

func (t *task) addAnswers(queries []fsm.Query) error {
	if t.queryTurns++; t.queryTurns > maxQueryTurns {
		return errQueries
	}
	for i := range queries {
		reply := []byte("+OK\r\n")
		if !queries[i].ForMemory() {
			reply = t.batch.AnswerQuery(&queries[i])
		}
		if t.queryBytes += len(reply); t.queryBytes > maxQueryBytes {
			return errQueries
		}
		t.prefix = append(t.prefix, queries[i].Answer(reply, t.op.Writes() && !t.batch.ReadOnly))
	}
	return nil
}

// AddKeys adds keys to the operation's undeclared keys (Op.Also), each once. An operation that may
// write needs all of them for writing: it has so far run as if they did not exist, so its real use
// of them is unknown.
func AddKeys(op *fsm.Op, keys []fsm.NeededKey) {
	type name struct {
		db  int
		key string
	}
	all, writes := slices.Concat(op.Also, keys), op.Writes()
	places := make(map[name]int, len(all))
	op.Also = all[:0]
	for _, k := range all {
		id := name{k.DB, string(k.Key)}
		i, known := places[id]
		if !known {
			i = len(op.Also)
			places[id], op.Also = i, append(op.Also, k)
		}
		op.Also[i].Writes = op.Also[i].Writes || k.Writes || writes
		op.Also[i].Widen(k.Extents)
	}
}
