package store

import (
	"io"
	"time"

	"github.com/quorate/quorate/fsm"
)

// This file wires up the components (parts) of a Group, which is this node's replica of a shard.
// Each part gets only the dependencies that it needs; doc.go explains why.

// A proposer adds entries to a shard's log. Group implements it for the parts that write entries.
type proposer interface {
	// Serving returns the term in which this replica is the serving primary, or 0.
	Serving() uint64
	// propose commits a batch and waits until it has been applied.
	propose(*fsm.Unit) error
}

// newGroup assembles a group from its parts. It starts nothing, and g.Replica is still nil, so the
// parts reach the replica through g, behind the interfaces that they declare.
func newGroup(o GroupOptions, machine *fsm.Machine) *Group {
	g := &Group{
		opt: o, log: o.Replica.Logger, latency: o.Latency,
		origin: newOrigin(), stopped: make(chan struct{}), captureNews: wakeChannel(), Receipts: machine.Receipts(),
	}
	g.shardState = shardState{
		machine: machine, machineOptions: o.Machine, stats: machine.Stats,
		level: o.Level, wall: o.Wall, clientsPaused: o.Paused, gate: &g.gate,
		region: &g.Region, follows: wakeChannel(), clients: shardClients{g},
	}
	state, waiters := &g.shardState, machine.Waiting.Waiters()
	pace := func(w io.Writer) io.Writer { return Pace(w, g) }

	g.flight.landed = wakeChannel()
	g.gate.turn = make(chan struct{}, 1)
	g.gate.needed.Store(o.Machine.Cluster || o.Machine.Shard)
	g.queue.init(o.QueueBytes, func() bool { return g.Blocked.urgent() || g.Participant.recheck.Load() })

	g.expiry = expiry{
		state: state, primary: g, waiters: waiters, latency: g.latency,
		sweep: wakeChannel(), due: wakeChannel(),
	}
	g.expiry.on.Store(true)
	g.leaseClock = leaseClock{
		state: g.expiry.state, primary: g, origin: g.origin | 1, open: &g.gate.clock, renewable: g.acceptsRenewals, wake: make(chan struct{}, 1),
	}
	g.Eviction = Eviction{
		state: state, primary: g, limits: o.Machine.Memory, used: &g.sizeEstimate.used,
		onGrowth: o.OnGrowth, latency: g.latency,
		evictor: fsm.NewEvictor(newOrigin()), wake: wakeChannel(),
		shared: o.SharedMemory, orders: orders{turn: wakeChannel(), pacer: newPacer(state.clients, awaitedWork)},
	}
	g.Blocked = Blocked{
		state: state, primary: g, waiters: waiters,
		wakeProposer: g.queue.signal, sweepExpired: g.expiry.sweepWaited,
	}
	g.Participant = Participant{
		shard: g.ID(), state: state, primary: g, gate: &g.gate, queue: &g.queue,
		serveBlocked: g.Blocked.next, onDebt: o.OnDebt, onWriteBack: o.OnWriteBack,
		wake: wakeChannel(), opened: time.Now(), waitLimit: lockWaitTimeout,
	}
	g.Snapshots = Snapshots{
		state: state, replica: g, disk: o.Replica.Disk, logStore: o.Replica.Files.Log,
		estimate: &g.sizeEstimate, threshold: o.SnapshotBytes, pace: pace, stopped: g.stopped,
		log: g.log, observer: o.Observer, reload: g.Reload, resetStats: g.ResetStats,
		want: wakeChannel(), look: wakeChannel(), replaying: g.Startup.Replaying,
	}
	if o.ReserveAt != nil {
		state.reserveAtReplicas = func(bytes int64) (func(), bool) { return o.ReserveAt(g.memberNodes(), g.ID(), bytes) }
	}
	if o.SnapshotTurn != nil {
		g.Snapshots.turn = func(force bool) (func(), bool) { return o.SnapshotTurn(g, force) }
	}
	g.restorer = restorer{
		state: state, primary: g, always: g.Participant.always, snapshots: &g.Snapshots, log: g.log, wake: wakeChannel(),
	}
	g.Startup = Startup{state: state, replica: g, progress: o.Loading, logBytes: &g.Snapshots.logBytes}
	g.Comparison = Comparison{
		state: state, propose: g.propose, pace: pace, spawn: g.wg.Go, stopped: g.stopped,
	}
	g.Search = Search{
		state: state, primary: g, confirm: g.confirmReadable, account: g.Eviction.account, log: g.log, wake: wakeChannel(),
		graphs: graphs{
			state: state, startup: &g.Startup, account: g.Eviction.account, wake: wakeChannel(),
			files: graphFiles{dir: o.Replica.Files.GraphDir, disk: o.Replica.Disk, log: g.log},
		},
	}
	return g
}

// wakeChannel returns a channel that keeps one signal until its receiver is ready.
func wakeChannel() chan struct{} { return make(chan struct{}, 1) }

// wakeUp sends on a wakeChannel without blocking.
func wakeUp(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
