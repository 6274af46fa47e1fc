package transport

import (
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
)

// slowDurations is a SlowObserver that receives the duration of every command.
type slowDurations chan time.Duration

func (slowDurations) Wants(time.Duration) bool { return true }
func (d slowDurations) Slow(c SlowCommand)     { d <- c.Took }

func TestBlockedTimeIsNotSlow(t *testing.T) {
	slow := make(slowDurations, 1)
	_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Slow: slow})
	c := dial(t, addr)
	for request, reply := range map[string]string{"WAIT 1 100": ":0\r\n", "WAITAOF 1 1 100": "*2\r\n:1\r\n:0\r\n"} {
		start := time.Now()
		c.do(request, reply)
		if took := <-slow; took < 0 || took > time.Since(start)-100*time.Millisecond {
			t.Errorf("%s is reported with %v", request, took)
		}
	}
}
