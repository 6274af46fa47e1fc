package slots

import "strings"

// hashicorp/raft identifies a candidate only by the address in its request: a voter that has voted
// in a term grants its vote again to any candidate with the same address. But nodes can report the
// same address, such as the default 127.0.0.1. Raft messages therefore name their sender by a
// "signature" of the form ID@address, which is not cryptographic. The receiver replaces it with
// that of the node at the other end of the connection, because early releases send only an address.

// Signature returns a replica's sender name in Raft messages, given its ServerID and either its
// address or an earlier signature.
func Signature(server, addr string) string {
	return server + "@" + Unsigned(addr)
}

// Unsigned returns the address in a signature. A plain address is returned unchanged.
func Unsigned(signature string) string { return signature[strings.LastIndexByte(signature, '@')+1:] }
