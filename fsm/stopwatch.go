package fsm

// This file measures commands for the slow log. Like Redis, it measures only execution, not the
// wait for a quorum or for other commands. The clock never affects replicated state.

// lapOps is the number of pipelined commands that are timed together, because reading the clock
// costs a large fraction of a small command. Each of them reports the total time, so one slow
// command also puts the others into the slow log.
const lapOps = 16

// Took returns the operation's execution time in nanoseconds. It is set only if the machine has a
// clock and this replica answered the operation.
func (o *Op) Took() int64 { return o.took }

// LargeTransfer describes, for the slow log, the values that were copied for a cross-shard operation.
type LargeTransfer struct {
	Micros int64
	Words  [][]byte
}

// stopwatch times consecutive operations.
type stopwatch struct {
	m     *Machine
	start int64
	from  int
}

func (m *Machine) startStopwatch() stopwatch {
	l := stopwatch{m: m}
	if m.clock != nil {
		l.start = m.clock()
	}
	return l
}

// done must be called after ops[i] has run.
func (l *stopwatch) done(ops []Op, i int) {
	if l.m.clock == nil || i-l.from < lapOps-1 && i < len(ops)-1 {
		return
	}
	now := l.m.clock()
	for ; l.from <= i; l.from++ {
		ops[l.from].took = now - l.start
	}
	l.start = now
}
