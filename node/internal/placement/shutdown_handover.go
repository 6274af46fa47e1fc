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

// A planned stop. The node gives away what it leads while its clients are still connected: first the data groups, all at
// the same time, then, when the slot map names their new leaders, the control group, which has entered them. So a client
// that is redirected and asks for the slots anew hears the truth from every node, and doesn't come back to a closed port.

// HandOver gives away every leadership this node has, control group last, and
// returns when the new leaders are known or ctx ends. It reports whether
// clients have to go elsewhere for what they found here.
func (ld *Leadership) HandOver(ctx context.Context) (moved bool) {
	ld.leaving.Store(true)
	var wg sync.WaitGroup
	for _, g := range ld.n.Groups() {
		if !g.Leading() || !ld.goesOnWithout(g.Replica) {
			continue // nobody could take over
		}
		moved = true
		wg.Go(func() { // ends with ctx; waited for below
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

// goesOnWithout reports whether a group has a majority when this node has left. Else the next leader would lose its place at once: clients
// and Sentinels would have been sent to a server that takes no writes.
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

// Stay takes HandOver back: the node may lead again.
func (ld *Leadership) Stay() {
	ld.left.Store(false)
	ld.leaving.Store(false)
}

// logNotHandedOver: a node that leaves last has nobody to give anything to.
func (ld *Leadership) logNotHandedOver(r *store.Replica, err error) {
	if errors.Is(err, store.ErrNobodyThere) {
		ld.n.Log.Info("cannot transfer leadership: no other node responds", "group", r.ID())
		return
	}
	ld.n.Log.Warn("cannot transfer leadership", "group", r.ID(), "error", err)
}

// awaitLeader waits for the election that follows a handover, so that clients
// who come here can be redirected.
func (ld *Leadership) awaitLeader(ctx context.Context, r *store.Replica) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ld.n.WaitUntil(ctx, func() bool {
		id, _ := r.Leader()
		return id != "" && id != ld.n.ID()
	})
}

// awaitEntered waits until the slot map names this node as the leader of nothing. A group that nobody took over stays
// there, so it doesn't wait for long.
func (ld *Leadership) awaitEntered(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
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

// clientAddrs returns where clients find a node, without TLS and with it, as CLUSTER SLOTS says.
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

// Elsewhere returns where clients of plain mode on several nodes find another node when this one stops; false: nowhere.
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
