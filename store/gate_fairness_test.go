package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// TestWaitersPrecedeNextLock checks that consecutive locks on all keys do not starve other commands.
func TestWaitersPrecedeNextLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := raft.NewInmemStore()
		files := &Files{Log: mem, Stable: mem, Snapshots: raft.NewInmemSnapshotStore(), Close: func() error { return nil }}
		g, addr := openLonely(t, files, nil, 1<<40)
		defer func() { must(t, g.Close()) }()
		must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
		for g.Serving() == 0 {
			time.Sleep(time.Millisecond)
		}
		g.gate.needed.Store(true)
		lock := AllKeysLock{Holder: 1}
		must(t, g.LockAllKeys(t.Context(), lock))
		const clients = 20
		ended := make(chan error, clients)
		for range clients {
			op := fsm.Op{Cmd: commandNamed("INCR"), Args: [][]byte{[]byte("INCR"), []byte("n")}, Slot: 7}
			go func() { ended <- g.Do(&fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}) }()
		}
		synctest.Wait()
		g.UnlockAllKeys(lock.Holder)
		must(t, g.LockAllKeys(t.Context(), lock))
		if synctest.Wait(); len(ended) != clients {
			t.Errorf("%d of %d commands ran between two locks", len(ended), clients)
		}
		g.UnlockAllKeys(lock.Holder)
		for range clients {
			must(t, <-ended)
		}
	})
}
