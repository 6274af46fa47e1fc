package store

import (
	"regexp"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// TestActivityWhileQuiescing records activity just before quiesce installs the slow timeouts.
func TestActivityWhileQuiescing(t *testing.T) {
	timers := newRaftTimers(stoppedRaft(t), "a", time.Second, new(atomic.Int64), nil)
	timers.follow("a")
	timers.mu.Lock()
	var wg sync.WaitGroup
	wg.Go(func() { timers.quiesce(time.Second) })
	waiting := regexp.MustCompile(`\.change\+.*\n.*\.quiesce\+`)
	poll.True(t, time.Minute, "quiesce waits for the lock", func() bool {
		var stacks strings.Builder
		must(t, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		return waiting.MatchString(stacks.String())
	})
	if timers.calm.on.Load() {
		t.Error("the flag is set before the timeouts, so stir could clear it and leave them slow")
	} else {
		timers.stir()
	}
	timers.mu.Unlock()
	wg.Wait()
	if c := timers.lib.Config(); timers.calm.on.Load() || c.HeartbeatTimeout != timers.election || c.CommitTimeout != timers.commit {
		t.Errorf("still quiescent: heartbeat timeout %v, commit timeout %v", c.HeartbeatTimeout, c.CommitTimeout)
	}
}
