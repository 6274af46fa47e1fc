package aof

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// TestFewBasesWhileSlotsMove breaks the chain again and again. What is written meanwhile is in vain, so it has to be little.
func TestFewBasesWhileSlotsMove(t *testing.T) {
	t.Parallel()
	var bases atomic.Int32
	k := NewKeeper(Options{
		Base: func(w io.Writer, begin func(uint32), all func()) error {
			bases.Add(1)
			begin(1)
			all()
			_, err := w.Write([]byte("REDIS0010"))
			return err
		},
		Sync:   func() bool { return false },
		Growth: func() (int64, int64) { return 0, 0 },
		Warn:   func(string, ...any) {},
	})
	if err := k.Start(Dir{Path: t.TempDir(), Name: "a"}); err != nil {
		t.Fatal(err)
	}
	defer k.Stop()
	for end := time.Now().Add(2 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		k.Break()
	}
	if n := bases.Load(); n > 5 {
		t.Errorf("%d bases in 2 s", n)
	}
	before := k.Figures().Rewrites
	poll.True(t, 30*time.Second, "a new base file is written", func() bool {
		return k.Figures().Rewrites != before && !k.Figures().Rewriting
	})
	if _, wanted := k.Wanted(1); !wanted {
		t.Error("effects aren't wanted again")
	}
}
