package placement

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// In a graceful shutdown, the node transfers its leaderships while clients are still connected. It
// first transfers all shards concurrently. It transfers the control group last, after the slot map
// has recorded the new shard leaders. A redirected client that reloads the slots then gets the new
// leaders from every node, and does not return to a closed port.

// HandOverTime returns how long HandOver may take in a shutdown. It has two steps in a row.
func (ld *Leadership) HandOverTime() time.Duration { return 2 * ld.n.Allowing(2500*time.Millisecond) }

// HandOver transfers all of this node's leaderships, the control group last. It returns when the
// new leaders are known or ctx ends, and reports whether clients must move to other nodes.
func (ld *Leadership) HandOver(ctx context.Context) (moved bool) {
	ld.leaving.Store(true)
	var wg sync.WaitGroup
	for _, g := range ld.n.Groups() {
		if !g.Leading() || !ld.goesOnWithout(g.Replica) {
			continue // There is nothing to transfer, or no node could take over.
		}
		moved = true
		wg.Go(func() { // Bounded by ctx and awaited below.
			if err := g.HandOver(ctx); err != nil {
				ld.logNotHandedOver(g.Replica, err)
				return
			}
			ld.awaitLeader(ctx, g.Replica)
		})
	}
	wg.Wait()
	if c := ld.n.Control(); c != nil && (!c.Leading() || ld.goesOnWithout(c)) {
		if moved {
			ld.awaitEntered(ctx)
		}
		if err := c.HandOver(ctx); err != nil {
			ld.logNotHandedOver(c, err)
		}
	}
	ld.left.Store(true)
	return moved
}

// goesOnWithout reports whether a group keeps its majority without this node. Otherwise, the next
// leader would step down at once, after clients and Sentinels were sent to it.
func (ld *Leadership) goesOnWithout(r *store.Replica) bool {
	voters, there := 0, 0
	for _, s := range r.Members() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if id := slots.NodeOf(string(s.ID)); id != ld.n.ID() && ld.n.Mux.Up(id) {
			there++
		}
	}
	return there > voters/2
}

// Stay undoes HandOver, so that the node may lead again. It is called if the shutdown is abandoned
// because the final save has failed.
func (ld *Leadership) Stay() {
	ld.left.Store(false)
	ld.leaving.Store(false)
}

// logNotHandedOver logs a failed transfer. That is expected for the last node to stop.
func (ld *Leadership) logNotHandedOver(r *store.Replica, err error) {
	if errors.Is(err, store.ErrNobodyThere) {
		ld.n.Log.Info("cannot transfer leadership: no other node responds", "group", r.ID())
		return
	}
	ld.n.Log.Warn("cannot transfer leadership", "group", r.ID(), "error", err)
}

// awaitLeader waits for the election after a transfer, so that clients can be redirected.
func (ld *Leadership) awaitLeader(ctx context.Context, r *store.Replica) {
	ctx, cancel := context.WithTimeout(ctx, ld.n.Allowing(time.Second))
	defer cancel()
	ld.n.WaitUntil(ctx, func() bool {
		id, _ := r.Leader()
		return id != "" && id != ld.n.ID()
	})
}

// awaitEntered waits until the slot map no longer lists this node as a leader. The timeout is
// short, because a shard that no node took over stays listed.
func (ld *Leadership) awaitEntered(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, ld.n.Allowing(time.Second))
	defer cancel()
	ld.n.WaitUntil(ctx, func() bool {
		for _, g := range ld.n.Map().Groups {
			if g.Leader == ld.n.ID() {
				return false
			}
		}
		return true
	})
}

// clientAddrs returns a node's client addresses without and with TLS, as in CLUSTER SLOTS.
func (ld *Leadership) clientAddrs(of *slots.Node) (addrs [2]string) {
	if of == nil {
		return addrs
	}
	host := ""
	if ld.n.Options.Endpoint != nil {
		host = of.Endpoint(ld.n.Options.Endpoint())
	}
	if host == "" || host == "?" {
		host = of.Host
	}
	for i := range addrs {
		addrs[i] = fmt.Sprintf("%s:%d", host, of.ClientPort(i == 1))
	}
	return addrs
}

// Elsewhere returns the addresses of a node that plain-mode clients can use after this one stops.
// It returns false if there is none.
func (ld *Leadership) Elsewhere() (addrs [2]string, ok bool) {
	if ld.forwarder.Group() == nil {
		return addrs, false
	}
	to := ld.forwarder.Leader()
	m := ld.n.Map()
	for _, id := range m.NodeIDs() {
		if other := m.Nodes[id]; to == nil && id != ld.n.ID() && !other.Failed && !other.Witness {
			to = other
		}
	}
	return ld.clientAddrs(to), to != nil
}
