package regions

import (
	"testing"
	"time"
)

// TestLogEnds: the time of an index is never later than when the log ended there, and little earlier. The memory has a limit.
func TestLogEnds(t *testing.T) {
	const every, entries = 10 * time.Millisecond, 20000
	var l logEnds
	name, start := logName{view: 1, since: 2, life: 3}, time.Now()
	at := func(index uint64) time.Time { return start.Add(time.Duration(index) * every) }
	for index := uint64(1); index <= entries; index++ {
		l.note(name, logEnd{index, at(index)})
		l.note(name, logEnd{index - 1, at(index - 1)})
	}
	for index := uint64(entries - 5000); index <= entries; index++ {
		if early := at(index).Sub(l.timeOf(name, index)); early < 0 || early > endsEvery {
			t.Fatalf("the time of entry %d is %s too early", index, early)
		}
	}
	if n := len(l.all[name]); n > maxEnds || !l.timeOf(name, 1).IsZero() || !l.timeOf(logName{view: 1, since: 9, life: 3}, entries).IsZero() {
		t.Errorf("%d ends are kept, or there is a time of what is too old or was never heard", n)
	}

	idle := at(entries).Add(time.Second)
	if l.note(name, logEnd{entries, idle}); !l.timeOf(name, entries).Equal(idle) {
		t.Error("the time of a log that doesn't grow stands still")
	}
	if l.note(logName{view: 2}, logEnd{1, idle.Add(2 * endsKept)}); len(l.all) != 1 {
		t.Errorf("%d logs are remembered, of which one is asked", len(l.all))
	}
}
