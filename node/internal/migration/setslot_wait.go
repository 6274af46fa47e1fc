package migration

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/internal/core"
)

// redis-cli gives slots to nodes, and then asks each node who has them. It ends with an error if two answers differ. So who asks
// for the nodes is answered when no node has slots that it is still to give away, and with a map as new as any of theirs.

func (s *Slots) serveAssigned(_ string, _, dst []byte) []byte {
	waits := byte(0)
	if s.assigning.wait() != nil {
		waits = 1
	}
	return append(binary.BigEndian.AppendUint64(dst, s.n.Map().Version), waits)
}

// wait returns what is closed when some slots have been given to nodes, nil if none is waiting.
func (a *assigning) wait() chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.through
}

// Assigning reports whether a slot is waiting here to be given to a node.
func (s *Slots) Assigning(slot int) bool { return s.assigning.nextOf(slot) != "" }

// AwaitAssigned returns when no slot is waiting here to be given to a node, or after a while.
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
	answersIn  = 300 * time.Millisecond // a node that doesn't, and isn't heard of either, isn't waited for
	askWaiting = 20 * time.Millisecond
	agreeIn    = 3 * time.Second // nodes of busy machines may take to answer and to get the newest map
)

// AwaitAgreement returns when no node has slots waiting and this one has the newest map, or after a while.
func (s *Slots) AwaitAgreement(atMost time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), atMost)
	defer cancel()
	s.n.WaitUntil(ctx, func() bool { return !s.join.IsJoining() }) // the others know this node already
	s.AwaitAssigned(atMost)
	var newest atomic.Uint64
	var others sync.WaitGroup
	for id, other := range s.n.Map().Nodes {
		if id == s.n.ID() || other.Failed || !s.n.Mux.Up(id) {
			continue
		}
		others.Go(func() {
			for began := time.Now(); ctx.Err() == nil && !s.n.Stopping(); {
				within, cancel := context.WithTimeout(ctx, answersIn)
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
