package lending

import (
	"cmp"
	"math"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
)

// A client may pipeline many scripts whose keys span shards (an fsm.Pipeline). To save commits,
// they run in rounds, in which consecutive scripts share their key locks and one log entry. A round
// takes its turn like one transaction that needs the keys of all its scripts, and may share its
// locks with other clients' transactions, as one member of a batch (batches.go). The entry is in
// one coordinating shard. The other shards, the participants, each lock their keys and send the
// values (an fsm.Loan).
//
// A client that is blocked on a key, as with BLPOP, must be served after the script that changes
// the key, and before the next one. A round therefore stops after such a script. Only a key's own
// shard knows who is blocked on it, so the participants report these keys with their locks.

// DoPipeline runs one round of p, and may shorten p.Units for that. On success, at least the first
// unit has a reply. Errors are as for Do. The feature level must have rules.ScriptBatches.
func (l *Coordinator) DoPipeline(p *fsm.Pipeline) error {
	keys := 0
	for i, u := range p.Units {
		keys += len(u.Ops[0].NeededKeys(fsm.MostDatabases))
		if i > 0 && (keys > knob.TogetherKeys.Of(maxBatchKeys) || headroom.Low(int64(keys)*lockingCost.bytes)) {
			p.Units = p.Units[:i]
			break
		}
	}
	return l.transact(&operation{Unit: p.Units[0], pipeline: p})
}

// pipelined reports whether the operation consists of several scripts.
func (s *operation) pipelined() bool { return s.pipeline != nil && len(s.pipeline.Units) > 1 }

// units returns the operation's transactions.
func (s *operation) units() []*fsm.Unit {
	if s.pipeline != nil {
		return s.pipeline.Units
	}
	return []*fsm.Unit{s.Unit}
}

// trim shortens a round to the scripts that should run together with its first one. To avoid
// transferring large values, a round runs in the shard that has them (large.go), so it ends before
// a script for which that shard differs.
func (l *Coordinator) trim(s *operation) {
	if !s.pipelined() {
		return
	}
	p := s.pipeline
	if s.alone {
		p.Units = p.Units[:1]
		return
	}
	if !l.large.any() {
		return
	}
	first := l.shardOfLarge(s.Unit)
	for i := 1; i < len(p.Units); i++ {
		if l.shardOfLarge(p.Units[i]) != first {
			p.Units = p.Units[:i]
		}
	}
}

// shardOfLarge returns the shard with the largest value that u is known to need, or 0.
func (l *Coordinator) shardOfLarge(u *fsm.Unit) uint32 {
	if parts, _ := l.namedParts(&operation{Unit: u}); len(parts) > 0 { // The attempt itself reports errors.
		if h, _ := l.large.chooseShard(parts); h.bytes > 0 {
			return h.group
		}
	}
	return 0
}

// waitersBefore returns fsm.Across.WaitersBefore for one shard of the members' transaction. A
// pipeline stops only for the clients that blocked before its first entry in that shard's log.
// Later ones are concurrent with the whole pipeline, and stopping for a consumer that keeps
// blocking again would limit each round to one script. The result is the index of that entry,
// math.MaxUint64 if there is none yet, or 0 if no member is a pipeline.
func waitersBefore(members []*member, shard uint32) (index uint64) {
	for _, m := range members {
		if m.s.pipelined() {
			index = max(index, cmp.Or(m.s.pipeline.Reached[shard], math.MaxUint64))
		}
	}
	return index
}

// noteLoans records the log indexes of the participants' locks in the operation's pipeline, if any.
// In later rounds, waitersBefore uses the first index of each shard.
func (s *operation) noteLoans(loans []fsm.Loan) {
	if s.pipeline == nil {
		return
	}
	for _, loan := range loans {
		s.pipeline.Reach(loan.Group, loan.Number)
	}
}

// awaitedAt returns the hashes of the keys on which clients are blocked at the participants. They
// go into the round's entry, so that the coordinating shard stops after a script changes one.
func awaitedAt(loans []fsm.Loan) (hashes []fsm.KeyHash) {
	for i := range loans {
		hashes = append(hashes, loans[i].Awaited...)
	}
	return hashes
}
