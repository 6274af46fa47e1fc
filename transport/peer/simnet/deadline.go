package simnet

import (
	"sync"
	"time"
)

// deadline is the time limit for reading or writing a pipe. It is guarded by Net.mu.
type deadline struct {
	at    time.Time // Zero means none.
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

// setDeadline changes d, and wakes those who wait on cond when it passes.
func (n *Net) setDeadline(d *deadline, cond *sync.Cond, at time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
	}
	if d.at = at; d.passed() {
		cond.Broadcast()
	} else if !at.IsZero() {
		d.timer = time.AfterFunc(time.Until(at), func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			cond.Broadcast()
		})
	}
}
