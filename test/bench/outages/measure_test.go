//go:build linux

package main

import (
	"testing"
	"time"
)

// replay returns one sample per second: '.' is normal and takes 0.1 s, 's' is slow, and 'x' fails.
// The first sample precedes origin, and the last one repeats.
func replay(origin time.Time, pattern string) func() sample {
	i := -1
	return func() sample {
		i++
		kind, start := pattern[min(i, len(pattern)-1)], origin.Add(time.Duration(i-1)*time.Second)
		latency := 100 * time.Millisecond
		if kind == 's' {
			latency = time.Second / 2
		}
		return sample{start, start.Add(latency), kind == '.'}
	}
}

func TestRecoveryAndDowntime(t *testing.T) {
	const limit = 20 * time.Second
	origin := time.Unix(1000, 0)
	for _, c := range []struct {
		pattern            string
		observe            time.Duration
		recovery, downtime string
	}{
		{"x.", 0, "0.10 s", "0.00 s"},
		{".xx.", 0, "2.10 s", "2.10 s"},
		{".x..s.", 0, "4.10 s", "2.20 s"},
		{".x........x.", 0, "1.10 s", "2.20 s"},
		{".x........x.", limit, "10.10 s", "2.20 s"},
		{".s", 0, "over 20 s", "20.00 s"},
		{"...x", 0, "over 20 s", "18.00 s"},
	} {
		if got := recovery(replay(origin, c.pattern), origin, c.observe, limit); got.String() != c.recovery {
			t.Errorf("%+v: recovery is %v", c, got)
		}
		if got := downtime(replay(origin, c.pattern), origin, limit); got.String() != c.downtime {
			t.Errorf("%+v: downtime is %v", c, got)
		}
	}
}
