package node

import (
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// How long others may be silent. Silence is no proof of anything: a busy machine, a network that is being changed, a virtual machine
// on its way to another host. Redis waits for cluster-node-timeout in a cluster, and a Sentinel for down-after-milliseconds, and so
// does this node, for leaders as for the mark of nodes that have failed. Where a process has ended its system says so: then nobody
// waits (succession.go).
//
// The next leader is to be there within that time, as programs that raise alarms go by it. So silence ends a quarter before it, which
// is enough for some elections.

// within returns the time in which somebody who is silent is replaced.
func (c *core) within() time.Duration {
	if d := c.tolerated.Load(); d > 0 {
		return time.Duration(d)
	}
	if c.opt.ReplaceWithin == nil {
		return 0
	}
	return c.opt.ReplaceWithin()
}

// silence returns how long a node may be silent until it counts as failed, and a leader until there is an election.
func (c *core) silence() time.Duration { return c.within() * 3 / 4 }

// bePatient has links between nodes give up later where silence is no failure yet. On a busy machine an answer may take a second, and
// so may a handshake: who ends the connection for that hears nothing at all. What is said is the default of peer.Options and more.
func (c *core) bePatient(o *peer.Options) {
	within := c.within()
	o.DialTimeout = min(max(within/8, 750*time.Millisecond), 2*time.Second)
	o.RPCTimeout = min(max(within/5, time.Second), 3*time.Second)
	o.StallTimeout = min(max(within/4, 2*time.Second), 4*time.Second)
}

// Tolerate has a time in place of Options.ReplaceWithin: what those say that watch the nodes as Sentinels. 0: as configured.
func (h *Health) Tolerate(within time.Duration) { h.n.setFailoverTimeout(within) }

// AskLeads asks the leader of the group whether it leads: see store/failure_detector.go. Its process may have been restarted so
// fast that nobody has seen it end.
func (l *link) AskLeads(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(leads bool, err error)) {
	req := binary.BigEndian.AppendUint32(nil, l.group)
	l.mux.Go(slots.NodeOf(string(id)), string(addr), svcLeading, req, limit, func(b []byte, err error) {
		answer(len(b) == 1 && b[0] == 1, err)
	})
}

// serveLeading runs where the peer port is read.
func (h *Health) serveLeading(_ string, req, dst []byte) []byte {
	if len(req) == 4 {
		if r := h.n.replica(binary.BigEndian.Uint32(req)); r != nil && r.Leading() {
			return append(dst, 1)
		}
	}
	return append(dst, 0)
}

// setFailoverTimeout overrides Options.ReplaceWithin. Zero removes the override.
func (c *core) setFailoverTimeout(d time.Duration) { c.tolerated.Store(int64(d)) }
