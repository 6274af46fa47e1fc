package membership

import (
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/slots"
)

// CallsCome is how long a new server in plain mode has its clients wait for a call, where others can reach it: see vacancy.go. It is
// longer than a member needs to notice that the machine is back.
const CallsCome = callsCome

// callMissed calls at a member's address for clients, in plain mode. The answer is for the log alone: a server that follows this one
// comes by the usual way.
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
		return // nobody is there, or one who doesn't know the call
	}
	if r.probes.isNew(p.Node) {
		r.n.Log.Warn("an independent server is running at a member's address, and clients that know the address may "+
			"write to it: make it a replica of this server with REPLICAOF, or remove the member", "member", p.Node, "at", member.Addr())
	}
}

// isNew notes the member in whose place a server with data has answered, and reports whether it is another one than the last.
func (v *probeState) isNew(stranger string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	before := v.stranger
	v.stranger = stranger
	return before != stranger
}

// guess returns where a member has its clients, for a node that doesn't know the slot map yet: all have their ports in the same relation.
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

// OwnData is in the answer of a server that was called and that clients have used by itself.
const OwnData = "this server is in use by itself"

// Unserved reports whether this node is a new server in plain mode that hadn't served clients by itself before this start.
func (r *Replacement) Unserved() bool {
	id := r.n.Identity()
	return id.BeganUnserved()
}

// NoteServed notes that clients are served from now on, so that this node isn't taken for a new one at its next start.
func (r *Replacement) NoteServed() error {
	return r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		was := next.Unserved
		next.Unserved = false
		return was
	})
}
