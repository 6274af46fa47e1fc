package forward

import (
	"bytes"
	"hash/maphash"
	"strconv"
	"sync"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/knob"
)

// This file predicts the undeclared keys of pipelined scripts that run as one cross-shard batch
// (scripts_batch.go). Keys of other shards must be locked in advance, so a script that uses an
// unexpected one is rolled back, requests it, and runs again in another round.
//
// Scripts often name a new key after a counter: job:41, job:42 and so on. If consecutive calls of a
// batch have requested such keys, the node sends the next batch with the following ones, which saves
// the round that would discover them. As with scripts_patterns.go, a wrong guess only costs time.
//
// No reply tells whether a guessed key was used, so a sequence is forgotten after probeEvery batches.

// sequence predicts the key of a script's next call.
type sequence struct {
	prefix string
	next   int64
	uses   int
}

// sequenceID identifies a script and its first argument, which usually names the queue.
type sequenceID struct {
	script, argument uint64
	db               int
}

// keySequences holds the known sequences. It is safe for concurrent use. The zero value is empty.
type keySequences struct {
	mu    sync.Mutex
	known map[sequenceID]*sequence
}

func sequenceOf(op *fsm.Op) sequenceID {
	id := sequenceID{db: op.DB}
	if id.script, _ = scriptOf(op); len(op.Args) > firstSource {
		id.argument = maphash.Bytes(scriptSeed, op.Args[firstSource])
	}
	return id
}

// guess adds the predicted keys to the scripts of a batch.
func (k *keySequences) guess(ops []fsm.Op) {
	id := sequenceOf(&ops[len(ops)-1])
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.known[id]
	if s == nil {
		return
	}
	for i := range ops {
		dispatch.AddKeys(&ops[i], []fsm.NeededKey{{DB: id.db, Key: strconv.AppendInt([]byte(s.prefix), s.next, 10)}})
		s.next++
	}
	if s.uses++; s.uses == knob.ProbeEvery.Of(probeEvery) {
		delete(k.known, id)
	}
}

// learn looks for a sequence in the last two requests for keys in a round. It extrapolates each to
// the first call after the batch, and accepts the sequence if the two agree. ops are the round's
// scripts, followed by the rest of their batch.
func (k *keySequences) learn(ops []fsm.Op, round []*fsm.Unit) {
	var found []sequence
	for i := len(round) - 1; i >= 0 && len(found) < 2; i-- {
		keys := wantedKeys(&round[i].Ops[0])
		if keys == nil {
			continue
		}
		name := keys[0].Key
		prefix := bytes.TrimRight(name, "0123456789")
		number, err := strconv.ParseInt(string(name[len(prefix):]), 10, 64)
		if err != nil || len(name) > longestName {
			return
		}
		found = append(found, sequence{prefix: string(prefix), next: number + int64(len(ops)-i)})
	}
	if len(found) < 2 || found[0] != found[1] {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.known == nil || len(k.known) >= knob.KnownScripts.Of(maxScripts) {
		k.known = map[sequenceID]*sequence{}
	}
	k.known[sequenceOf(&ops[len(ops)-1])] = &found[0]
}
