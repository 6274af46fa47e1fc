package backup

import (
	"errors"
	"os"
	"strings"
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
	if err != nil || a.flushed != 3 {
		t.Errorf("got %d flush commands (%v), want two FLUSHALL and one FUNCTION FLUSH", a.flushed, err)
	}
}

// TestFlushNoticesReturnedPrimary moves a shard away and back, which only the epoch shows.
func TestFlushNoticesReturnedPrimary(t *testing.T) {
	a := newFakeServer(t)
	a.elections, a.slots = 2, func() string { return "*1\r\n" + a.row(0, 16383) }
	to := Access{Addr: a.addr, Timeout: time.Minute}
	_, err := Restore(t.Context(), RestoreOptions{From: writeRDB(t, 1), To: to, Flush: true, DB: -1})
	if err != nil || a.flushed != 4 {
		t.Errorf("got %d flush commands (%v), want three FLUSHALL and one FUNCTION FLUSH", a.flushed, err)
	}
}

// A server replaces its own RDB file when it is flushed, and a restore reads its source several times.
func TestSourceChangesDuringRestore(t *testing.T) {
	overwrite := func(from, to string) error {
		content, err := os.ReadFile(from)
		return errors.Join(err, os.WriteFile(to, content, 0o600))
	}
	restore := func(change func(from, to string) error) (*Restored, error) {
		path := writeRDB(t, 3)
		return Restore(t.Context(), RestoreOptions{
			From: path, To: Access{Addr: newFakeServer(t).addr, Timeout: time.Minute}, Flush: true, DB: -1,
			Changing: func(string) {
				if err := change(writeRDB(t, 0), path); err != nil {
					t.Error(err)
				}
			},
		})
	}
	if r, err := restore(os.Rename); err != nil || r.Written != 3 {
		t.Errorf("with a replaced file: got %+v, %v", r, err)
	}
	if _, err := restore(overwrite); err == nil || !strings.Contains(err.Error(), "has changed") {
		t.Errorf("with an overwritten file: got %v", err)
	}
}

// A region that lags still lists the libraries that the flush has deleted elsewhere.
func TestFlushReplacesListedLibrary(t *testing.T) {
	f := newFakeServer(t)
	f.libraries = "*1\r\n*4\r\n+library_name\r\n+lib\r\n+library_code\r\n+old\r\n"
	top, err := discover(t.Context(), Access{Addr: f.addr, Timeout: time.Minute}, nil)
	if err != nil {
		t.Fatal(err)
	}
	done := &Restored{Contents: &Contents{Libraries: []string{"#!lua name=lib\nnew"}}}
	r := restoring{o: RestoreOptions{Flush: true}, top: top, done: done}
	if err := r.functions(t.Context()); err != nil || done.BusyLibs != 0 {
		t.Errorf("%d libraries were skipped (%v)", done.BusyLibs, err)
	}
}
