package migration

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/internal/core"
)

// During resharding, a node may acknowledge CLUSTER SETSLOT NODE before the slot has moved
// (setslot.go). This file lets queries of the cluster state wait for these pending assignments.
//
// After assigning slots, redis-cli asks every node for the slot owners and fails if two replies
// differ. Such queries therefore wait until no node has pending assignments and the local slot map
// is as new as any other node's.

// serveAssigned implements core.SvcAssigned. The reply is the version of the local slot map (8
// bytes), and then a byte that is 1 if this node has pending assignments.
func (s *Slots) serveAssigned(_ string, _, dst []byte) []byte {
	waits := byte(0)
	if s.assigning.wait() != nil {
		waits = 1
	}
	return append(binary.BigEndian.AppendUint64(dst, s.n.Map().Version), waits)
}

// wait returns a channel that is closed when the current batch ends, or nil if nothing is pending.
func (a *assigning) wait() chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.through
}

// Assigning reports whether this node has a pending assignment for the slot.
func (s *Slots) Assigning(slot int) bool { return s.assigning.nextOf(slot) != "" }

// AwaitAssigned waits until this node has no pending assignments, or the timeout expires.
func (s *Slots) AwaitAssigned(atMost time.Duration) {
	end := time.After(atMost)
	for {
		through := s.assigning.wait()
		if through == nil {
			return
		}
		select {
		case <-through:
		case <-end:
			return
		}
	}
}

const (
	// A node that is completely silent for this long is skipped.
	answersIn  = 300 * time.Millisecond
	askWaiting = 20 * time.Millisecond
	agreeIn    = 3 * time.Second // Time for busy nodes to respond and receive the newest map.
)

// AwaitAgreement waits until no node has pending assignments and this node has the newest slot map,
// or the timeout expires.
func (s *Slots) AwaitAgreement(atMost time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), atMost)
	defer cancel()
	// A node that is joining a cluster still has its old map, although the others may already list
	// it.
	s.n.WaitUntil(ctx, func() bool { return !s.join.IsJoining() })
	s.AwaitAssigned(atMost)
	var newest atomic.Uint64
	var others sync.WaitGroup
	for id, other := range s.n.Map().Nodes {
		if id == s.n.ID() || other.Failed || !s.n.Mux.Up(id) {
			continue
		}
		others.Go(func() {
			for began := time.Now(); ctx.Err() == nil && !s.n.Stopping(); {
				within, cancel := context.WithTimeout(ctx, answersIn+s.n.Mux.Distance())
				b, err := s.n.Mux.Call(within, id, other.PeerAddr(), core.SvcAssigned, nil)
				cancel()
				if err != nil && time.Since(began) < agreeIn && time.Since(s.n.Mux.Heard(id)) < answersIn {
					continue
				}
				if err != nil || len(b) != 9 {
					return
				}
				if b[8] == 0 {
					for v := binary.BigEndian.Uint64(b); ; {
						if old := newest.Load(); old >= v || newest.CompareAndSwap(old, v) {
							return
						}
					}
				}
				s.n.Sleep(ctx, askWaiting)
			}
		})
	}
	others.Wait()
	end := core.Elapsed(agreeIn)
	s.n.WaitUntil(ctx, func() bool { return s.n.Map().Version >= newest.Load() || end() })
}
