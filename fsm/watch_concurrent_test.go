package fsm

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
)

// TestWatchedKeysAreListedWithoutLock lists a transaction's keys, as its session does to route it,
// while the shard deletes watched keys that had expired. Go ends the process if it detects a write
// to a map during an iteration.
func TestWatchedKeysAreListedWithoutLock(t *testing.T) {
	const keys = 20000
	var w Watch
	p := newPair(t, Options{})
	for i := range keys {
		p.want("SET "+strconv.Itoa(i)+" v PX 1", "+OK\r\n")
	}
	for i := range keys {
		p.leader.Waiting.Watch(&w, 0, []byte(strconv.Itoa(i)), p.now+10)
	}

	var (
		session sync.WaitGroup
		done    atomic.Bool
	)
	listing := make(chan struct{})
	began := sync.OnceFunc(func() { close(listing) })
	session.Go(func() { // Ends with done; waited for below.
		for !done.Load() {
			(&Op{Watch: &w}).Uses(func(int, []byte, Use) { began() })
		}
	})
	<-listing
	for i := range keys {
		p.leader.Waiting.watches.touchAs(watchedKey{0, strconv.Itoa(i)}, false)
	}
	done.Store(true)
	session.Wait()
	if w.Dirty() {
		t.Error("deleting keys that had expired before WATCH has broken the watch")
	}
}
