package main

import (
	"math/rand/v2"
	"time"
)

// actor paces the operations of one client.
type actor struct {
	id     int
	plan   *Plan
	client *resident
	r      *rand.Rand
	pause  time.Duration   // the longest wait between two operations
	done   <-chan struct{} // closed when the run ends
}

// turn performs the workload's next operation or sequence of operations.
func (a *actor) turn(w *Workload) {
	if w.Turn != nil {
		w.Turn(a)
		return
	}
	o := a.client.do(w.Next(a.r))
	if w.Done != nil {
		w.Done(a.r, o)
	}
	a.pauseAfter(o)
}

// do runs one operation and then pauses.
func (a *actor) do(steps ...Step) Op {
	o := a.client.do(steps)
	a.pauseAfter(o)
	return o
}

// record adds a step to the history without sending it.
func (a *actor) record(s Step) Op {
	history := a.client.w.history
	now := history.Now()
	o := Op{Client: a.id, Call: now, Return: now, Outcome: OK, Steps: []Step{s}}
	history.Add(o)
	return o
}

func (a *actor) pauseAfter(o Op) {
	pause := a.pause
	if o.Outcome != OK {
		pause = max(pause, 40*time.Millisecond) // nodes that are down refuse connections at once
	}
	a.sleep(a.upTo(pause))
}

// sleep returns early if the run ends.
func (a *actor) sleep(d time.Duration) {
	select {
	case <-a.done:
	case <-time.After(d):
	}
}

func (a *actor) running() bool {
	select {
	case <-a.done:
		return false
	default:
		return true
	}
}

func (a *actor) oneIn(n int) bool { return a.r.IntN(n) == 0 }

func (a *actor) upTo(d time.Duration) time.Duration { return time.Duration(a.r.Int64N(int64(d))) }
