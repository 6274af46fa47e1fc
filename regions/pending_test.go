package regions

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/slots/hashslot"
)

// operation parses a command whose arguments are separated by spaces.
func operation(command string) fsm.Op {
	args := bytes.Fields([]byte(command))
	return fsm.Op{Cmd: fsm.CommandOf(string(args[0])), Args: args, Slot: -1}
}

// writeAt returns the position of a key's slot after the primary region wrote it at a given time.
func writeAt(key string, unixMs int64) marks {
	v := stamp.Vector{{Stamp: stamp.Next(unixMs, 0, primaryLife), Writes: 1}}
	return marks{slots: map[uint16]stamp.Vector{hashslot.Of([]byte(key)): v}}
}

func TestReadsThatWaitForPendingWrite(t *testing.T) {
	const writer, other = 1, 2
	var p pendingWrites
	p.add(writeAt("a", 1000))
	p.addWriter(writer)
	for _, c := range []struct {
		command               string
		client                int64
		toleratesStale, waits bool
	}{
		{"GET a", writer, false, true},
		{"GET a", writer, true, true},
		{"GET a", other, false, true},
		{"GET a", other, true, false},
		{"GET b", writer, false, false},
		{"MGET b a", other, false, true},
		{"KEYS *", other, false, true},
		{"EVAL_RO return 1 b", writer, false, true}, // a script may read undeclared keys
		{"EVAL_RO return 1 b", other, false, false},
	} {
		op := operation(c.command)
		if need, _ := p.neededBy(&op, c.client, c.toleratesStale, func([]byte) bool { return false }); need.empty() == c.waits {
			t.Errorf("%+v: waits for %v", c, need.slots)
		}
	}
}

// TestNewerWriteStaysPending covers a write that becomes pending while the background task finds
// that an earlier write to the same slot has arrived.
func TestNewerWriteStaysPending(t *testing.T) {
	var p pendingWrites
	p.add(writeAt("a", 1000))
	arrived := p.all()
	p.add(writeAt("a", 3000))
	p.add(writeAt("a", 2000)) // a late report must not lower the position
	p.replace(arrived, marks{})
	if got := p.all().slots[hashslot.Of([]byte("a"))].Newest().Time(); got != 3000 || !p.some.Load() {
		t.Errorf("the pending write is from %d, want 3000 (slow path: %t)", got, p.some.Load())
	}
	if p.replace(p.all(), marks{}); p.some.Load() {
		t.Error("reads still take the slow path after all writes have arrived")
	}
}
