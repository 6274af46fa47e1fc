package backup

import (
	"testing"
	"time"
)

// TestFlushFollowsPrimary moves a shard to a node just after that node was flushed.
func TestFlushFollowsPrimary(t *testing.T) {
	a, b := newFakeServer(t), newFakeServer(t)
	a.slots = func() string {
		if a.flushed == 0 {
			return "*2\r\n" + a.row(0, 99) + b.row(100, 16383)
		}
		return "*1\r\n" + a.row(0, 16383)
	}
	to := Access{Addr: a.addr, Timeout: time.Minute}
	_, err := Restore(t.Context(), RestoreOptions{From: writeRDB(t, 1), To: to, Flush: true, DB: -1})
	if err != nil || a.flushed != 4 {
		t.Errorf("got %d flush commands (%v), want two rounds of two", a.flushed, err)
	}
}

// TestFlushNoticesReturnedPrimary moves a shard away and back, which only the epoch shows.
func TestFlushNoticesReturnedPrimary(t *testing.T) {
	a := newFakeServer(t)
	a.elections, a.slots = 2, func() string { return "*1\r\n" + a.row(0, 16383) }
	to := Access{Addr: a.addr, Timeout: time.Minute}
	_, err := Restore(t.Context(), RestoreOptions{From: writeRDB(t, 1), To: to, Flush: true, DB: -1})
	if err != nil || a.flushed != 4 {
		t.Errorf("got %d flush commands (%v), want two rounds of two", a.flushed, err)
	}
}
