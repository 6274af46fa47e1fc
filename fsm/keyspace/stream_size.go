package keyspace

// This file limits a stream by bytes instead of entries, for the streams to which change capture
// appends (CHANGES CREATE). A stream stores consecutive entries together in a "node".

// EntryBytes returns the size that TrimToSize limits.
func (s *Stream) EntryBytes() int64 { return int64(s.bytes) }

// TrimToSize removes the oldest nodes while the entries take more than maxBytes, and reports whether
// it removed any. The last removed entry becomes the MaxDeletedID. The last node stays if it holds
// one entry or is of ordinary size, so that readers can receive even a value larger than maxBytes.
func (s *Stream) TrimToSize(maxBytes int64) (trimmed bool) {
	const ordinaryNode = 1 << 20
	for int64(s.bytes) > maxBytes && s.length > 1 && (s.nodes.len() > 1 || s.bytes > ordinaryNode) {
		n := s.nodes.at(s.nodes.first())
		if last, ok := lastOfNode(n.v.lp, n.id); ok {
			s.maxDeleted = last
		}
		s.bytes -= len(n.v.lp)
		s.length -= int(intAt(n.v.lp, n.v.lp.First()))
		s.nodes.delete(n.id)
		trimmed = true
	}
	if trimmed {
		s.settleFirst(true)
	}
	return trimmed
}
