package headroom

import "time"

// This file keeps concurrent commands from exceeding the process's memory limit together. A step is
// the run of one command. Allocations of less than Asking bytes are not checked in advance, and
// rely on a reserve of free memory.
//
// The reserve covers one step below Asking, but not one for each shard and client at the same time.
// So when memory is short, such steps take turns. Refusing them instead would fail commands that fit,
// and is impossible once they are committed.

// longestTurn bounds a step's wait for earlier ones, which may be waiting for a lock that it holds.
const longestTurn = time.Second

// Begin is like Collect, but first waits for other steps if the needed bytes do not fit beside
// theirs. The caller must call end after its step.
func Begin(needed int64) (end func()) { return process.begin(needed) }

func (r *tracker) begin(needed int64) (end func()) {
	bytes := needed + 2*min(needed, Asking) // Estimates omit garbage.
	r.turn.Lock()
	defer r.turn.Unlock()
	for start := time.Now(); r.crowded(bytes) && time.Since(start) < longestTurn; {
		time.Sleep(100 * time.Microsecond)
	}
	r.collectFor(needed)
	r.running.Add(bytes)
	return func() { r.running.Add(-bytes) }
}

// crowded reports whether other steps are running, and leave too little for that many bytes.
func (r *tracker) crowded(bytes int64) bool {
	others := r.running.Load()
	return others > 0 && r.recent().available()-others-bytes < r.reserve()/2
}
