package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/wire"
)

// Clients of a cluster ask any node who serves a slot. So a failover is over only when all nodes that are up name the new
// primary.

// names are the answers of all nodes to CLUSTER SLOTS during one change.
type names struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup
	began  time.Time

	mu  sync.Mutex
	at  []time.Time // when each node first named another primary
	err error
}

// watchNames asks the nodes of a Quorate cluster, but for the primary. Of other systems nobody is asked.
func watchNames(ctx context.Context, system failoverSystem) *names {
	ctx, cancel := context.WithCancel(ctx)
	n := &names{cancel: cancel, began: time.Now()}
	s, ok := system.(*quorateSystem)
	if !ok || s.masters == 0 {
		return n
	}
	for i := range s.Len() {
		if i != s.leader {
			n.wg.Go(func() { n.ask(ctx, s.Addr(i), s.PrimaryAddr(), s.slot) }) // stops with ctx or when it has heard; wait and end wait
		}
	}
	return n
}

func (n *names) ask(ctx context.Context, addr, old string, slot int) {
	ctx, cancel := context.WithTimeout(ctx, failoverLimit)
	defer cancel()
	conn, err := wire.Dial(ctx, addr, failoverReply)
	if err == nil {
		defer conn.Close()
	}
	for err == nil {
		var r wire.Reply
		if r, err = conn.Do("CLUSTER", "SLOTS"); err != nil {
			break
		}
		// A slot without a primary has no owner here, which is an error.
		if owner, lacks := slotOwners(r); lacks == nil && owner[slot] != old {
			n.mu.Lock()
			n.at = append(n.at, time.Now())
			n.mu.Unlock()
			return
		}
		if retry.Sleep(ctx, 2*again); ctx.Err() != nil {
			err = errors.New(addr + " never named another primary")
		}
	}
	n.mu.Lock()
	n.err = errors.Join(n.err, err)
	n.mu.Unlock()
}

// wait returns how long it took until the last node named another primary, 0 if none was asked.
func (n *names) wait() (took time.Duration, err error) {
	n.wg.Wait()
	for _, at := range n.at {
		took = max(took, at.Sub(n.began))
	}
	return took, n.err
}

func (n *names) end() {
	n.cancel()
	n.wg.Wait()
}
