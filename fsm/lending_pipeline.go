package fsm

import (
	"encoding/binary"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// This file lets pipelined scripts with keys in several shards commit together, instead of one by
// one. They must still run in order, and stop after one changes an "awaited" key, on which a client
// is blocked, so that this client is served before the next script.
//
// One client's pipelined cross-shard scripts share their key locks, and one log entry of the shard
// that runs them (the coordinating shard), like the transactions of several clients
// (lending_batch.go). Each script is one step of that entry. Two internal commands in the entry
// (lending_steps.go) keep the order:
//
//	#follows               this script runs only if the previous step has run
//	#awaited <hash> ...    nor does it run after that step has changed one of these keys
//
// The first step lists the awaited keys for all. node/forward/scripts_batch.go explains the design.

var followsCommand = &Command{Write: replyOK, Level: rules.ScriptBatches, Spec: command.Spec{Name: "#FOLLOWS", Arity: 1}}

// Pipeline is a sequence of one client's cross-shard scripts. It runs in rounds, each of which
// executes a possibly empty prefix of the remaining scripts.
type Pipeline struct {
	// Units are the scripts of the current round, one each. Those after the executed prefix get no
	// reply, or a result that is Retryable.
	Units []*Unit

	// Reached maps a shard to the index of the pipeline's first entry in its log. Only clients that
	// blocked before that index make a key awaited; the shard gets it as Across.WaitersBefore. A
	// client that blocks later is concurrent with the whole pipeline, and may be ordered after it.
	// Otherwise a consumer that keeps blocking again would limit each round to one script.
	Reached map[uint32]uint64
}

// Begin starts a round with copies of ops, which are operations of the batch u.
func (p *Pipeline) Begin(u *Unit, ops []Op) {
	p.Units = make([]*Unit, len(ops))
	for i := range ops {
		p.Units[i] = u.Part(ops[i])
		p.Units[i].Order, p.Units[i].follows = Unordered, i > 0
		p.Units[i].ClearResults()
	}
}

// Reach records that the pipeline has an entry at index in a shard's log.
func (p *Pipeline) Reach(shard uint32, index uint64) {
	if p.Reached == nil {
		p.Reached = map[uint32]uint64{}
	}
	if p.Reached[shard] == 0 {
		p.Reached[shard] = index
	}
}

// pipelineState tracks the Pipeline that is running within a cross-shard transaction.
type pipelineState struct {
	awaited awaitedKeys
	stopped bool // One of its scripts could not run.
}

// continues reports whether the next step of the entry may run. A step without #follows does not
// belong to the previous one's pipeline, and always may.
//
// tentative means that an earlier step will be rolled back, for example because its script needs
// keys that are not locked yet. Later steps then run only to discover their own keys, and are
// rolled back too. Their changes unblock nobody, so an awaited key does not stop them.
func (p *pipelineState) continues(follows, tentative bool) bool {
	if !follows {
		p.stopped, p.awaited.changed = false, false
	}
	return !p.stopped && (tentative || !p.awaited.changed)
}

// stopPipeline skips the scripts that follow the current step, which could not run and must not be
// overtaken. b may be nil.
func (b *runningTx) stopPipeline() {
	if b != nil {
		b.pipeline.stopped = true
	}
}

// followsBit stands for #follows in a forwarded batch.
const followsBit = 0x80

// appendPipeline encodes the pipeline's part of a batch that is forwarded to the coordinating
// shard. It appends WaitersBefore (see Pipeline.Reached), the number of awaited keys and their
// hashes, as uvarints.
func (b *Borrowed) appendPipeline(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, b.Tx.WaitersBefore), uint64(len(b.Awaited)))
	for _, h := range b.Awaited {
		dst = binary.AppendUvarint(dst, uint64(h))
	}
	return dst
}

// pipeline reads the output of appendPipeline.
func (r *forwardReader) pipeline(b *Borrowed) {
	b.Tx.WaitersBefore = r.Number()
	for range r.Count() {
		b.Awaited = append(b.Awaited, KeyHash(r.Number()))
	}
}
