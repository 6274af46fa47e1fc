package ticks

import (
	"sync"
	"time"
)

// Pace sets the interval of polling loops: short for a while after a change, and long otherwise.
// Code that knows of a change calls Stir. The zero value starts with the long interval. It is safe
// for concurrent use.
type Pace struct {
	mu         sync.Mutex
	lastChange time.Time
	wake       chan struct{} // Closed at the next change. Next creates it on demand.
}

// activeFor is how long loops poll often after a change, whose consequences take several steps.
const activeFor = 5 * time.Second

// Stir reports a change, and wakes the loops that are waiting with the long interval.
func (p *Pace) Stir() {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.activeLocked()
	p.lastChange = time.Now()
	if p.wake != nil && !was { // Otherwise they poll soon anyway.
		close(p.wake)
		p.wake = nil
	}
}

// Quiet reports whether nothing has changed for a while.
func (p *Pace) Quiet() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.activeLocked()
}

func (p *Pace) activeLocked() bool {
	return !p.lastChange.IsZero() && time.Since(p.lastChange) < activeFor
}

// Next returns a timer for the next poll. With the long interval, it also returns a channel that
// Stir closes.
func (p *Pace) Next(often, rarely time.Duration) (at <-chan time.Time, changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.activeLocked() {
		return After(often), nil
	}
	if p.wake == nil {
		p.wake = make(chan struct{})
	}
	return After(rarely), p.wake
}
