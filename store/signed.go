package store

import (
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// signedTransport has the library sign what it sends with the replica's ID: see slots.Signature.
type signedTransport struct{ Transport }

// EncodePeer implements raft.Transport.
func (t signedTransport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	return []byte(slots.Signature(string(id), string(addr)))
}

// leader returns the member that leads as far as this replica knows, and its address.
func (r *Replica) leader() (raft.ServerAddress, raft.ServerID) {
	addr, id := r.raft.LeaderWithID()
	if id == r.id && r.resigned(r.raft.CurrentTerm()) {
		return "", ""
	}
	return raft.ServerAddress(slots.Unsigned(string(addr))), id
}
