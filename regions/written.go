package regions

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/knob"
)

// A region that forwards a batch of writes waits until the changed slots have been replicated back,
// up to positions called marks. The region that executes the batch must therefore report every slot
// that the batch may have changed, or the client could miss its own write. Commands name their
// keys. Scripts may also write keys that they do not declare, so their commands are observed.

// maxWrittenKeys is the number of keys above which it is cheaper to report all slots.
const maxWrittenKeys = 2048

// writtenKeys collects what a batch may have changed. Safe for concurrent use.
type writtenKeys struct {
	mu        sync.Mutex
	keys      []namedKey
	allSlots  bool // by FLUSHALL, for example
	functions bool
}

// observe makes the scripts among ops report their writes.
func (w *writtenKeys) observe(ops []fsm.Op) {
	for i := range ops {
		op := &ops[i]
		w.observe(op.Tx)
		if op.Cmd != nil && (op.Cmd.RunsScript() || fsm.Wraps(op.Cmd)) {
			op.Nested = &fsm.Nested{
				Shown:  true,
				Before: func(cmd *fsm.Command, args [][]byte, db int) { w.add(&fsm.Op{Cmd: cmd, Args: args, DB: db}) },
				After:  func([][]byte, fsm.NestedEnd, []byte) {},
			}
		}
	}
}

// add records an operation that has run.
func (w *writtenKeys) add(op *fsm.Op) {
	if !op.Writes() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if op.Cmd != nil && !op.Cmd.ArityOK(len(op.Args)) { // another node has cut off the arguments
		w.allSlots = true
		return
	}
	reach := op.Uses(func(db int, key []byte, use fsm.Use) {
		if use.Writes && db < fsm.MostDatabases && len(w.keys) <= knob.WrittenKeys.Of(maxWrittenKeys) {
			w.keys = append(w.keys, namedKey{db, slices.Clone(key)})
		}
	})
	w.allSlots = w.allSlots || reach == fsm.ChangesAll || len(w.keys) > knob.WrittenKeys.Of(maxWrittenKeys)
	w.functions = w.functions || op.Stewarded()
}

// marks returns this region's position after the writes. It retries during a short election.
func (w *writtenKeys) marks(ctx context.Context, server Server) (marks, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, clientWaitTimeout)
	defer cancel()
	for b := backoff(time.Millisecond, pollNormal); ; {
		if m, err := w.readMarksLocked(ctx, server); err == nil || !b.Sleep(ctx) {
			return m, err
		}
	}
}

func (w *writtenKeys) readMarksLocked(ctx context.Context, server Server) (m marks, err error) {
	if w.functions {
		sum, err := askLocal(server).totals(ctx, 0)
		if err != nil {
			return m, err
		}
		m.writes, m.functions = sum.Writes, sum.Libraries
	}
	if !w.allSlots {
		m.slots, err = vectorsOf(server, w.keys)
		return m, err
	}
	all, err := askLocal(server).afterWriteBacks().vectors(ctx, 0)
	m.slots = map[uint16]stamp.Vector{}
	for slot, v := range all {
		if v.Writes() > 0 {
			m.slots[uint16(slot)] = v
		}
	}
	return m, err
}
