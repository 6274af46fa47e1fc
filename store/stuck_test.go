package store

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// TestStuckEntry: clients of an entry that waits for room get an uncertain outcome, and those behind it the error that nothing
// was executed. It counts when it is committed at last, and the group goes on.
func TestStuckEntry(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	log := &gatedLog{LogStore: files.Log}
	files.Log = log
	g, addr := openLonely(t, files, nil, 0)
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "it serves", func() bool { return g.Serving() != 0 })
	do := func(args ...string) (string, error) {
		op := fsm.Op{Cmd: commandNamed(args[0])}
		for _, a := range args {
			op.Args = append(op.Args, []byte(a))
		}
		w := &resp.Writer{Proto: 2}
		err := g.Do(&fsm.Unit{Ops: []fsm.Op{op}, Reply: w})
		return string(w.Buf), err
	}
	inBackground := func() chan error {
		done := make(chan error, 1)
		go func() { // ends with the answer
			_, err := do("INCR", "n")
			done <- err
		}()
		return done
	}
	pending := func() bool {
		g.mu.RLock()
		defer g.mu.RUnlock()
		return len(g.pending) > 0
	}

	log.Lock()
	first := inBackground()
	waitUntil(t, "an entry is in flight", pending)
	second := inBackground()
	waitUntil(t, "another command waits", func() bool {
		g.queue.mu.Lock()
		defer g.queue.mu.Unlock()
		return len(g.queue.waiting) > 0
	})
	g.mu.RLock()
	stuck := g.pending[0]
	g.mu.RUnlock()
	g.abandonStuck(0)
	if err := <-first; !errors.Is(err, ErrUncertain) {
		t.Errorf("in the entry: %v", err)
	}
	if err := <-second; !errors.Is(err, ErrNoSpace) {
		t.Errorf("behind it: %v", err)
	}
	// As if the entry named its term, and the leader stepped down now. The requests have been recycled.
	if g.doubts(&proposal{term: g.Serving(), left: stuck.left, requests: stuck.requests}, ErrUncertain) {
		t.Error("an entry whose clients have their answers is taken over")
	}
	if _, err := do("INCR", "n"); !errors.Is(err, ErrNoSpace) {
		t.Errorf("later: %v", err)
	}
	log.Unlock()
	waitUntil(t, "writes are taken again", func() bool {
		_, err := do("SET", "k", "v")
		return err == nil
	})
	if got, err := do("INCR", "n"); got != ":2\r\n" || err != nil {
		t.Errorf("INCR: %q %v, want 2", got, err)
	}
}

// TestShortageEndsWithTerm checks that a leader does not refuse writes for the full disks of an earlier term.
func TestShortageEndsWithTerm(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	g, addr := openLonely(t, files, nil, 0)
	g.Limit(Spent)
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "it serves", func() bool { return g.Serving() != 0 })
	if got := Shortage(g.sizeEstimate.majority.Load()); got != Enough {
		t.Errorf("the new leader assumes the shortage %d", got)
	}
}
