package store

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestDiskHangs: a file system that never says how much is free holds up nobody who asks, and is
// found to hang.
func TestDiskHangs(t *testing.T) {
	hang := make(chan struct{})
	statfs = func(string, *unix.Statfs_t) error { <-hang; return unix.EIO }
	fatal := make(chan error, 1)
	began := time.Now()
	d := NewDisk(t.TempDir(), time.Second, 0, func(err error) { fatal <- err }, nil, func(bool, int64) {})
	defer func() {
		d.Close()
		close(hang)
		waitUntil(t, "the last look ends", func() bool { return !d.measuring.Load() })
		statfs = unix.Statfs
	}()
	for range 100 {
		d.Full()
		time.Sleep(fullAge)
	}
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("a hundred questions took %s", took)
	}
	select {
	case err := <-fatal:
		if !strings.Contains(err.Error(), "check of the free space has been blocked") {
			t.Error(err)
		}
	case <-time.After(20 * time.Second):
		t.Error("nobody notices")
	}
}

// TestMinFreeDuringMeasurement checks that a new minimum applies at once, although a measurement of
// the free space is in progress.
func TestMinFreeDuringMeasurement(t *testing.T) {
	d := &Disk{}
	d.free.Store(1000)
	d.measuring.Store(true)
	for _, minimum := range []int64{1001, 1000} {
		d.SetMinFree(minimum)
		if full, room := d.Full(), d.LogRoom(); full != (minimum > 1000) || room != 1000-minimum {
			t.Errorf("with a minimum of %d bytes, full is %v and the log may grow by %d", minimum, full, room)
		}
	}
}

// TestLookAge: the less room there is, the sooner it may be gone.
func TestLookAge(t *testing.T) {
	for _, c := range []struct {
		room int64
		want time.Duration
	}{{-1 << 30, fullAge}, {0, fullAge}, {200 << 20, 20971520}, {1 << 40, lazyAge}} {
		if age := ageFor(c.room, lazyAge); age != c.want {
			t.Errorf("%d bytes: %s, want %s", c.room, age, c.want)
		}
	}
}
