package store

import (
	"testing"
	"testing/synctest"
	"time"
)

type fakeClients struct{ active, slow bool }

func (c *fakeClients) delayed() bool { return c.slow }

func (c *fakeClients) activity() int64 {
	if c.active {
		return time.Now().UnixNano()
	}
	return 0
}

// TestPacer checks how many seconds one second of work takes beside changing clients.
func TestPacer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clients fakeClients
		p := newPacer(&clients, deferrableWork)
		for _, c := range []struct {
			fakeClients
			seconds time.Duration
		}{
			{fakeClients{}, 1}, {fakeClients{active: true}, 2}, {fakeClients{true, true}, 1 + deferrableWork},
			{fakeClients{active: true}, 2}, {fakeClients{slow: true}, 1},
		} {
			clients = c.fakeClients
			start := time.Now()
			for range 10_000 {
				time.Sleep(100 * time.Microsecond) // One step of work, on the fake clock.
				p.rest()
			}
			if took := time.Since(start); took.Round(time.Second) != c.seconds*time.Second {
				t.Errorf("beside %+v, it took %v", clients, took)
			}
		}
	})
}

// TestCommitTimes checks that a rise counts as a delay, but a slow disk does not.
func TestCommitTimes(t *testing.T) {
	var c commitTimes
	for i, step := range []struct {
		entries, millis int
		slow            bool
	}{{5000, 20, false}, {20, 60, true}, {50, 1, false}, {20, 5, true}} {
		for range step.entries {
			c.note(time.Duration(step.millis) * time.Millisecond)
		}
		if c.slow() != step.slow {
			t.Errorf("step %d: slow is %v", i, !step.slow)
		}
	}
}

// TestStepSize checks that entries take about as long as they should, whatever a key costs.
func TestStepSize(t *testing.T) {
	var s stepSize
	for perKey, want := range map[time.Duration]int{1: mostStepKeys, time.Microsecond: 1000, time.Second: fewestStepKeys} {
		for range 30 {
			s.adjust(time.Duration(s.get())*perKey, time.Millisecond)
		}
		if got := s.get(); got < want-1 || got > want {
			t.Errorf("at %v for each key: %d keys, want %d", perKey, got, want)
		}
	}
}
