package aof

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
)

// TestStopBeforeRewrite checks that a keeper warns if it leaves outdated files behind, and only then.
func TestStopBeforeRewrite(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		var begun, warned atomic.Bool
		written := make(chan struct{})
		k := NewKeeper(Options{
			Sync:   func() bool { return false },
			Growth: func() (int64, int64) { return 0, 0 },
			Ready:  func() bool { return !begun.Swap(true) },
			Warn:   func(msg string, _ ...any) { warned.Store(strings.Contains(msg, "lack the latest changes")) },
			Base: func(_ io.Writer, begin func(uint32), all func()) error {
				begin(1)
				all()
				close(written)
				return nil
			},
		})
		dir := Dir{Path: t.TempDir(), Name: "x"}
		if err := k.Start(dir); err != nil {
			t.Fatal(err)
		}
		<-written
		if k.Stop(); replaced {
			if err := k.Start(dir); err != nil { // Its rewrite never begins.
				t.Fatal(err)
			}
			k.Stop()
		}
		if warned.Load() != replaced {
			t.Errorf("a rewrite is pending: %v, but the keeper has warned: %v", replaced, warned.Load())
		}
	}
}
