package migration

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestRateIncludesPauses sends in one second out of four.
func TestRateIncludesPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(movesUnderWay).rateOf(1)
		p.restart()
		for tenth := range 600 {
			if time.Sleep(time.Second / 10); tenth%40 < 10 {
				p.sent(400)
			}
			if rate := int(p.current()); tenth > 200 && (rate < 850 || rate > 1200) {
				t.Fatalf("after %d s: %d bytes a second, want about 1000", tenth/10, rate)
			}
		}
		if time.Sleep(stalledAfter); p.current() != 0 {
			t.Error("a stalled migration has a rate")
		}
	})
}

// TestProgressOfSeveralSources checks that the end of one shard's step keeps what others have sent.
func TestProgressOfSeveralSources(t *testing.T) {
	p := new(movesUnderWay).of("move")
	p.sent(1, 100)
	p.sent(2, 30)
	p.part(&migrationStep{from: 1}, nil)
	if sent := p.shown().Sent; sent != 30 {
		t.Errorf("the running steps have sent %d bytes, want 30", sent)
	}
}
