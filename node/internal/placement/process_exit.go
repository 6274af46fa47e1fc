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
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// If a node's process has exited, its groups need not wait for the silence timeout. When the last
// connection to a node breaks, this node therefore redials it. A refused connection proves an exit.
// A live process responds, although that can take a while on a busy machine. No response at all may
// be a machine or network failure, and counts as silence.
//
// A container takes its address with it when it exits, so nothing refuses the connection. Its exit
// is recognized because its connections were closed while in use. Connections to a failed machine
// end only after a period of silence.

const (
	// A connection with traffic this recent was closed by the peer. See peer.Options.StallTimeout.
	usedLately = 1500 * time.Millisecond
	// How long dials must fail before a container counts as exited.
	vanishedAfter = 1500 * time.Millisecond
	askWithin     = 2500 * time.Millisecond // Timeout of one attempt, longer than that of a dial.
	askPause      = 50 * time.Millisecond   // Maximum backoff.
)

// HandleDisconnect is called when the last connection to a node has broken. If its process has
// exited, the groups that it led start elections immediately.
func (ld *Leadership) HandleDisconnect(id string) {
	// In a large cluster, nodes that have no urgent need of the other one react later. They would
	// otherwise take processor time from the nodes that hold elections.
	if ld.n.IsBystander(id) {
		if !ld.n.Sleep(context.Background(), core.BystanderDelay+rand.N(core.BystanderDelay)) {
			return
		}
		if ld.n.Mux.Up(id) {
			return
		}
	}
	ld.n.Pace.Stir()
	if !ld.leaders.TryExitCheck(id) {
		return
	}
	// In cluster mode, a node that leads nothing can be marked as failed before the silence timeout. In
	// plain mode, only ExpectsRestart needs to know.
	marks := len(ld.ledBy(id)) > 0 || ld.n.ClusterMode()
	ended := ld.ended(id)
	if ld.leaders.ExitCheckDone(id); !marks {
		return
	}
	if !ended {
		for _, r := range ld.ledBy(id) {
			r.Doubt() // Probe the leader now, instead of waiting for a missed heartbeat.
		}
		return
	}
	ld.leaders.MarkExited(id)
	for _, r := range ld.ledBy(id) {
		// Exits after an election or when the replica is closed.
		ld.n.Spawn(func() { r.Succeed(context.Background(), id) })
	}
}

// ExpectsRestart implements store.ReplicaOptions.Restarting. It stays true while a restarted process
// joins the next election. A node that is stopping does not wait for others.
func (ld *Leadership) ExpectsRestart(id string) bool {
	to := ld.n.Map().Nodes[id]
	return to != nil && !ld.IsLeaving() && ld.n.Mux.Refused(id, to.PeerAddr(), retry.BudgetTime)
}

// ledBy returns the local replicas of the groups that the given node leads.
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

// askAgain is the retry delay for requests that should succeed soon.
const askAgain = 3 * time.Millisecond

// ended determines whether a node's process has exited. It gives up after the silence timeout.
func (ld *Leadership) ended(id string) bool {
	began, closed := time.Now(), time.Since(ld.n.Mux.Heard(id)) < usedLately
	backoff := retry.Backoff{Min: askAgain, Max: askPause}
	for time.Since(began) < max(ld.n.SilenceTimeout(), askWithin) {
		to := ld.n.Map().Nodes[id]
		if to == nil || ld.n.Mux.Up(id) {
			return false
		}
		closed = closed && !ld.n.Mux.Dropped(id, to.PeerAddr()) // This node may have closed them.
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
			closed = false // Its operating system responds.
		case closed && time.Since(began) > vanishedAfter:
			return true
		}
		if !ld.n.Sleep(context.Background(), backoff.Next()) {
			return false
		}
	}
	return false
}

// IsSuccessor reports whether a node should take over a shard when its leader fails: it is the
// preferred leader or one of that node's replicas.
func (ld *Leadership) IsSuccessor(group uint32, id string) bool {
	m := ld.n.Map()
	mg, node := m.Groups[group], m.Nodes[id]
	return mg != nil && node != nil && (id == mg.Preferred || node.Of != "" && node.Of == mg.Preferred)
}

// HandleReplacement is called when another node has taken over a group from the given one. If that
// node is silent, the requests that wait for it end, and its other groups hold their elections too.
// It does not block.
func (ld *Leadership) HandleReplacement(id string) {
	old := ld.n.Map().Nodes[id]
	if old == nil || id == ld.n.ID() || ld.dropIfSilent(old) || !ld.n.Mux.Up(id) {
		return
	}
	// A request that was sent just before the replacement does not look stuck yet. This node
	// therefore sends the old leader a large test request, and keeps checking until that is
	// answered or times out. After a planned handover, the answer comes at once.
	const interval, timeout = 300 * time.Millisecond, 3 * time.Second
	ctx, ended := context.WithCancel(context.Background())
	go func() { // Ends with the request.
		ld.n.Mux.Go(id, old.PeerAddr(), core.SvcPadding, make([]byte, paddingBytes), timeout, func([]byte, error) { ended() })
		for ld.n.Sleep(ctx, interval) && ctx.Err() == nil && !ld.dropIfSilent(old) {
		}
	}()
}

// dropIfSilent reports whether a former leader is silent, and acts on that.
func (ld *Leadership) dropIfSilent(old *slots.Node) bool {
	if !ld.n.Mux.DropIfSilent(old.ID, old.PeerAddr()) {
		return false
	}
	for _, r := range ld.ledBy(old.ID) {
		r.Doubt()
	}
	return true
}
