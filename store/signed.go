package store

import (
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// signedTransport adds the replica's ID to the sender address in Raft messages, because addresses
// need not be unique. hashicorp/raft identifies a candidate by its address alone, so a voter could
// otherwise vote for two candidates in one term. The signature is not cryptographic. See
// slots.Signature.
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

// AwaitsLeaderOf reports whether this replica has yet to hear from the leader of a term, after it has
// known an earlier one. It must store the term first, which takes long on a slow disk.
func (r *Replica) AwaitsLeaderOf(term uint64) bool {
	led := r.timers.led.Load()
	return led != 0 && led < term && r.raft.CurrentTerm() <= term
}
