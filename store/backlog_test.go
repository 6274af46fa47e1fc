package store

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/resp"
)

// delayedBatch is a batch that has partly run, and waits for a backlog that nothing delivers.
type delayedBatch struct {
	g       *Group
	capture uint64
	key     string
	unit    *fsm.Unit
	replies string
	done    chan error
}

func withDelayedBatch(t *testing.T, test func(*testing.T, *delayedBatch)) {
	synctest.Test(t, func(t *testing.T) {
		groups := openGroups(t, 2, nil)
		g := groups[0]
		b := &delayedBatch{g: g, key: keyOf(g, "k"), done: make(chan error, 1)}
		b.send(t, fsm.AddCapture(&catalog.Capture{
			Name: keyOf(groups[1], "s"), Prefixes: []string{"k"}, Values: catalog.MaxValues, Keep: catalog.MinKeep,
		}))
		g.View(func(m *fsm.Machine) { b.capture = m.Captures().Definitions()[0].ID })
		b.send(t, fsm.ActivateCapture(b.capture))
		b.unit = &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Client: 1}
		for range fsm.MaxBacklog/catalog.MaxValues + 1 {
			b.unit.Ops = append(b.unit.Ops, opOf(fmt.Sprintf("SETRANGE %s %d x", b.key, catalog.MaxValues-1)))
		}
		go func() {
			err := g.Do(b.unit)
			b.replies = string(b.unit.Reply.Buf)
			b.done <- err
		}()
		time.Sleep(time.Second)
		if _, err := doLines(g, "INCR "+keyOf(g, "other")); err != nil || len(b.done) > 0 {
			t.Fatalf("only the captured writes should wait: %v", err)
		}
		test(t, b)
	})
}

func (b *delayedBatch) send(t *testing.T, m fsm.CaptureMessage) {
	must(t, b.g.Propose(&fsm.Unit{Ops: []fsm.Op{m.Op()}}))
}

func TestStalledBacklogRefusesWriters(t *testing.T) {
	withDelayedBatch(t, func(t *testing.T, b *delayedBatch) {
		if must(t, <-b.done); strings.Count(b.replies, "-TRYAGAIN") != 1 {
			t.Errorf("only the last write should be refused: %q", b.replies)
		}
	})
}

func TestBacklogWaitEndsAtShutdown(t *testing.T) {
	withDelayedBatch(t, func(t *testing.T, b *delayedBatch) {
		must(t, b.g.Close())
		if err := <-b.done; err != nil || b.unit.Ran == 0 || b.unit.Ran != strings.Count(b.replies, ":") || b.unit.Index == 0 {
			t.Errorf("a partly executed batch got %v and %q, and ends after %d operations", err, b.replies, b.unit.Ran)
		}
	})
}

func TestKeyLockedDuringBacklogWait(t *testing.T) {
	withDelayedBatch(t, func(t *testing.T, b *delayedBatch) {
		_, err := b.g.Lend(t.Context(), fsm.Across{ID: idOf(1), Home: 2, Node: "n"}, neededKeys(true, b.key), nil)
		must(t, err)
		b.send(t, fsm.DropCapture(b.capture))
		if time.Sleep(time.Second); len(b.done) > 0 {
			t.Fatal("the rest of the batch has ignored the lock")
		}
		must(t, b.g.TakeBack(idOf(1), 0, nil))
		if must(t, <-b.done); strings.Contains(b.replies, "-") {
			t.Error(b.replies)
		}
	})
}

func TestBacklogDoesNotStarvePause(t *testing.T) {
	withDelayedBatch(t, func(t *testing.T, b *delayedBatch) {
		resume, err := b.g.HoldWrites(t.Context(), 100*time.Millisecond)
		must(t, err)
		resume()
		must(t, <-b.done)
	})
}

func TestUnrelatedScriptIsNotDelayed(t *testing.T) {
	withDelayedBatch(t, func(t *testing.T, b *delayedBatch) {
		began := time.Now()
		if _, err := doLines(b.g, "EVAL redis.call('incr',KEYS[1]) 1 "+keyOf(b.g, "other")); err != nil || time.Since(began) > time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		must(t, <-b.done)
	})
}
