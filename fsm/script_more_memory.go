package fsm

import (
	"strconv"

	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// With several shards, an entry's allowance is only its shard's part of the free memory. A command with
// an estimate gets more if it needs it, but the needs of a script are unknown until it runs. A script
// that exceeds the allowance is therefore rolled back, and asks for twice as much. That request is a
// Query (script_queries.go), whose answer serves as the estimate for the next attempt. The attempts end
// when the primary cannot reserve the estimate.
//
// Giving every script all of the free memory would need no second attempt, but the scripts of several
// shards could then exhaust it together.

const memoryWord = "#memory"

// ForMemory reports whether the query only asks for memory, and needs no particular reply.
func (q *Query) ForMemory() bool { return string(q.Args[0]) == memoryWord }

// moreMemory returns the request for more memory of an operation that was just rolled back, or nil if
// another attempt cannot help.
func (m *Machine) moreMemory(op *Op) *wantedKeys {
	oneOfSeveral := m.owned != nil && !m.owned.All()
	script := op.runsScript() && (op.Tx != nil || !Wraps(op.Cmd)) && m.KeyLoans.step == nil
	if !m.runs.Has(rules.CountedMemory) || !oneOfSeveral || !script || m.exhausted {
		return nil
	}
	bytes := 2 * max(m.allowance-m.ks.Used(), op.askedMemory(), largeAllocation)
	q := Query{Proto: 2, Args: [][]byte{[]byte(memoryWord), strconv.AppendInt(nil, bytes, 10)}}
	return &wantedKeys{questions: []Question{{Args: [][]byte{[]byte(queryWord), q.key()}}}}
}

// askedMemory returns the most bytes for which earlier attempts of the operation have asked.
func (o *Op) askedMemory() (bytes int64) {
	for i := range o.Tx {
		if step := &o.Tx[i]; step.Cmd == answerCommand && len(step.Args) > 1 {
			r := wire.Reader{Rest: step.Args[1]}
			if r.Byte(); string(r.Bytes()) == memoryWord {
				n, _ := strconv.ParseInt(string(r.Bytes()), 10, 64)
				bytes = max(bytes, min(n, maxEstimate))
			}
		}
	}
	return bytes
}
