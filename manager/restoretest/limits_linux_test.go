package restoretest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestLimits: a restore stops when its memory is promised to a database, or the manager is silent.
func TestLimits(t *testing.T) {
	l := &limits{grant: filepath.Join(t.TempDir(), "memory")}
	grant := func(bytes int64) {
		if err := Grant(l.grant, bytes); err != nil {
			t.Fatal(err)
		}
	}
	grant(1 << 40)
	if _, err := l.check(1 << 20); err != nil {
		t.Fatal(err)
	}
	stopped := make(chan error, 1)
	go func() { stopped <- l.watch(t.Context(), os.Getpid()) }()
	grant(margin)
	if err := <-stopped; !errors.As(err, new(notRestored)) {
		t.Errorf("after the memory was promised: %v", err)
	}
	grant(1 << 40)
	old := time.Now().Add(-2 * grantLasts)
	if err := os.Chtimes(l.grant, old, old); err != nil {
		t.Fatal(err)
	}
	if _, err := l.check(0); !errors.As(err, new(notRestored)) {
		t.Errorf("with a stale grant: %v", err)
	}
}
