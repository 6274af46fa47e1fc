package membership

import (
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/slots"
)

// In plain (non-cluster) mode, a member that has lost its disk may restart as an empty, independent
// server, and accept writes that the other nodes never see. To prevent that, they probe the address
// of each missing member, and a new server there joins them as if it had received REPLICAOF. The
// probe goes to the client port, because such a server has no peer port.

// CallsCome is how long a new plain-mode server that peers can reach holds back its clients to wait
// for a probe. It is longer than a member needs to notice that the machine is back.
const CallsCome = callsCome

// callMissed probes a member's client address in plain mode. The response is only logged, because a
// server that accepts joins in the usual way.
func (r *Replacement) callMissed(p probeTarget) {
	member := r.n.Map().Nodes[p.Node]
	if member == nil {
		member = r.guess(p)
	}
	if r.n.Options.CallMissed == nil || !r.n.PlainCluster() || p.Node == "" || member.Sentinel() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	err := r.n.Options.CallMissed(ctx, *member, r.knownTo(p.Addr))
	if err == nil || !strings.Contains(err.Error(), OwnData) {
		return // There is no conflict, no server, or one that does not support the probe.
	}
	if r.probes.isNew(p.Node) {
		r.n.Log.Warn("an independent server is running at a member's address, and clients that know the address may "+
			"write to it: make it a replica of this server with REPLICAOF, or remove the member", "member", p.Node, "at", member.Addr())
	}
}

// isNew records the member at whose address an independent server responded, and reports whether it
// differs from the last one.
func (v *probeState) isNew(stranger string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	before := v.stranger
	v.stranger = stranger
	return before != stranger
}

// guess derives a member's client ports while the slot map is unknown. It assumes that all nodes
// use the same offsets between their ports.
func (r *Replacement) guess(p probeTarget) *slots.Node {
	self := r.n.Self()
	host, text, _ := net.SplitHostPort(p.Addr)
	port, _ := strconv.Atoi(text)
	member := &slots.Node{ID: p.Node, Host: host, Port: port - self.PeerPort + self.Port}
	if self.TLSPort != 0 {
		member.TLSPort = port - self.PeerPort + self.TLSPort
	}
	return member
}

// OwnData is part of the response of a probed server that clients have already used independently.
const OwnData = "this server is in use by itself"

// Unserved reports whether this is a new plain-mode server that had not served clients
// independently before this start.
func (r *Replacement) Unserved() bool {
	id := r.n.Identity()
	return id.BeganUnserved()
}

// NoteServed records that clients are being served, so that the next start does not treat the node
// as new.
func (r *Replacement) NoteServed() error {
	return r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		was := next.Unserved
		next.Unserved = false
		return was
	})
}
