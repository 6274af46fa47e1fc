package placement

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// When the last connection with a node has broken its process may have ended, and then its groups needn't wait for as long as a node
// may be silent. Its system says so: nobody listens at its address any more. A process that lives is found there, though it may take
// a while on a busy machine. Where nothing answers the machine or the network may have failed, which is silence.
//
// A container that ends takes its address with it, so nobody is left who could refuse a connection. But its system has closed those
// that there were, and did so while they were in use: a machine that fails says nothing, and its connections end only after having
// been silent.

const (
	usedLately    = 1500 * time.Millisecond // a connection on which something came so long ago was closed by the other end: see peer.Options.StallTimeout
	vanishedAfter = 1500 * time.Millisecond // for which nothing answers at the address of a container that has ended
	askWithin     = 2500 * time.Millisecond // for one attempt; a dial takes less
	askPause      = 50 * time.Millisecond   // the longest between two
)

// HandleDisconnect is called when the last connection with a node has broken. If that is because its process has ended, this
// node's replicas of the groups that it led needn't wait for its silence.
func (ld *Leadership) HandleDisconnect(id string) {
	if ld.n.IsBystander(id) {
		if !ld.n.Sleep(context.Background(), core.BystanderDelay+rand.N(core.BystanderDelay)) {
			return
		}
		if ld.n.Mux.Up(id) {
			return
		}
	}
	ld.n.Pace.Stir()
	if len(ld.ledBy(id)) == 0 && !ld.n.ClusterMode() || !ld.leaders.TryExitCheck(id) {
		return
	}
	ended := ld.ended(id)
	ld.leaders.ExitCheckDone(id)
	if !ended {
		for _, r := range ld.ledBy(id) {
			r.Doubt()
		}
		return
	}
	ld.leaders.MarkExited(id)
	for _, r := range ld.ledBy(id) {
		ld.n.Spawn(func() { r.Succeed(context.Background(), id) }) // ends with an election, or when the replica is closed
	}
}

// ledBy returns this node's replicas of the groups that another one leads.
func (ld *Leadership) ledBy(id string) (led []*store.Replica) {
	for _, g := range ld.n.Groups() {
		if leader, _ := g.Leader(); leader == id {
			led = append(led, g.Replica)
		}
	}
	if w := ld.n.WitnessReplica(); w != nil {
		if leader, _ := w.Leader(); leader == id {
			led = append(led, w.Replica)
		}
	}
	if c := ld.n.Control(); c != nil {
		if leader, _ := c.Leader(); leader == id {
			led = append(led, c)
		}
	}
	return led
}

// askAgain is the pause between two questions that have their answer soon.
const askAgain = 3 * time.Millisecond

// ended finds out whether the process of a node has ended. It gives up when the node's silence would be over.
func (ld *Leadership) ended(id string) bool {
	began, closed := time.Now(), time.Since(ld.n.Mux.Heard(id)) < usedLately
	backoff := retry.Backoff{Min: askAgain, Max: askPause}
	for time.Since(began) < max(ld.n.SilenceTimeout(), askWithin) {
		to := ld.n.Map().Nodes[id]
		if to == nil || ld.n.Mux.Up(id) {
			return false
		}
		ctx, cancel := context.WithTimeout(context.Background(), askWithin)
		err := ld.n.Call(ctx, id, to.PeerAddr(), core.SvcHello, struct{}{}, nil)
		cancel()
		var dial *net.OpError
		switch {
		case err == nil:
			return false
		case errors.Is(err, syscall.ECONNREFUSED):
			return true
		case !errors.As(err, &dial) || dial.Op != "dial":
			closed = false // its system answers
		case closed && time.Since(began) > vanishedAfter:
			return true
		}
		if !ld.n.Sleep(context.Background(), backoff.Next()) {
			return false
		}
	}
	return false
}

// IsSuccessor reports whether a node is to lead a group when the present leader is gone: the preferred one or a replica of that.
func (ld *Leadership) IsSuccessor(group uint32, id string) bool {
	m := ld.n.Map()
	mg, node := m.Groups[group], m.Nodes[id]
	return mg != nil && node != nil && (id == mg.Preferred || node.Of != "" && node.Of == mg.Preferred)
}
