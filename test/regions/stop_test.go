package regions

import (
	"strconv"
	"sync"
	"testing"
	"time"
)

// TestPlannedStopInSecondaryRegion stops a node whose clients' commands run in the primary region. A
// command that has taken effect there must get its reply, and no other command may get an error. It needs
// real sockets, because a blocked command is withdrawn by a half-close.
func TestPlannedStopInSecondaryRegion(t *testing.T) {
	t.Parallel()
	const consumers, jobs = 8, 4
	eu, us := pair(t, 1, 3)
	eu.gate.delay.Store(int64(50 * time.Millisecond))
	var wg sync.WaitGroup
	delivered := make([]int, consumers)
	for i := range consumers {
		c := us.client(0)
		c.send("BLPOP queue 0")
		wg.Go(func() {
			if r, err := c.Receive(); r.IsError() {
				t.Errorf("a consumer got %s", text(r))
			} else if err == nil {
				delivered[i]++
			}
		})
	}
	home := eu.client(0)
	writer, answered := us.client(0), 2
	writer.must("INCR n", "1", "INCR n", "2") // By now, the consumers' commands have arrived too.
	wg.Go(func() {
		for r, err := writer.Do("INCR", "n"); err == nil || r.IsError(); r, err = writer.Do("INCR", "n") {
			if answered++; text(r) != strconv.Itoa(answered) {
				t.Errorf("increment %d got %s", answered, text(r))
				return
			}
		}
	})
	home.must("RPUSH queue a b c d", strconv.Itoa(jobs))
	if err := us.Terminate(0); err != nil {
		t.Fatal(err)
	}
	wg.Wait()
	left := jobs
	for _, n := range delivered {
		left -= n
	}
	home.must("RPUSH queue last", strconv.Itoa(left+1), "LLEN queue", strconv.Itoa(left+1), "GET n", strconv.Itoa(answered))
}
