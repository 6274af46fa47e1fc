package main

// Clients cannot tell an outage from their own failure to reach a healthy shard. The run therefore
// records the periods in which no node was running, which are outages beyond doubt.

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// stopDelay is how long SIGSTOP gets to reach every thread of a node.
const stopDelay = 50 * time.Millisecond

func pauseAll(n *Nodes, _ Event) (err error) {
	for i := range n.nodes {
		err = errors.Join(err, n.signal(i, syscall.SIGSTOP))
	}
	time.Sleep(stopDelay)
	return err
}

// endure lets the current fault last for d, and records in s whether all nodes were halted.
func (w *World) endure(d time.Duration, s *span) {
	halted := w.halted()
	from := w.history.Now()
	time.Sleep(d)
	if to := w.history.Now(); halted && w.halted() {
		s.haltedFrom, s.haltedTo = from, to
	}
}

// halted reports whether every node is known to be dead or stopped.
func (w *World) halted() bool {
	for _, n := range w.regions {
		for _, p := range n.nodes {
			if p.Running() && !stopped(p.Pid()) {
				return false
			}
		}
	}
	return true
}

// stopped reports whether all threads of a process are stopped. Without /proc, it returns false.
func stopped(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid)) // the pattern is valid
	for _, path := range threads {
		if status, err := os.ReadFile(path); err != nil || !bytes.Contains(status, []byte("State:\tT")) {
			return false
		}
	}
	return len(threads) > 0
}
