package peer

import (
	"bytes"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// hashicorp/raft identifies a candidate by the address in its request, but several nodes may report
// the same address. Requests therefore carry a "signature" in that field: "serverID@address"
// (slots.Signature), which is an identifier and not cryptographic. Earlier releases send only the
// address, so the receiver always rebuilds the signature from the identity of the connection's
// peer.
//
// Vote requests are sent with the signature, because an earlier release does not rebuild it.
// AppendEntries and snapshots are sent with the bare address, by which an earlier release finds the
// leader.

// signatures sets the signatures of one connection's requests, and caches the last one. It is not
// safe for concurrent use.
type signatures struct{ id, addr, signed []byte }

// sign replaces the header's address with the sender's signature. If the header has a server ID,
// the caller must have checked that it belongs to node.
func (s *signatures) sign(head *raft.RPCHeader, node string) {
	if s.signed == nil || !bytes.Equal(s.id, head.ID) || !bytes.Equal(s.addr, head.Addr) {
		id := node
		if len(head.ID) > 0 {
			id = string(head.ID)
		}
		*s = signatures{head.ID, head.Addr, []byte(slots.Signature(id, string(head.Addr)))}
	}
	head.Addr = s.signed
}

// unsign reduces a header's signature to the address. It does not write to a header without a
// signature, because concurrent calls may share it.
func unsign(head *raft.RPCHeader) {
	if addr := unsigned(head.Addr); len(addr) < len(head.Addr) {
		head.Addr = addr
	}
}

// unsigned returns the address in a signature.
func unsigned(signature []byte) []byte { return signature[bytes.LastIndexByte(signature, '@')+1:] }
