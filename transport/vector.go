package transport

import (
	"net"

	"github.com/quorate/quorate/internal/nonblock"
)

// vector is output that consists of up to three buffers.
type vector struct {
	parts [3][]byte // what is still to be written

	// These are fields only so that writing does not allocate.
	array   [3][]byte
	buffers net.Buffers
}

// len returns the number of bytes that are still to be written.
func (v *vector) len() int { return len(v.parts[0]) + len(v.parts[1]) + len(v.parts[2]) }

// writeTo writes and consumes the next n bytes.
func (v *vector) writeTo(conn net.Conn, n int) error {
	v.buffers = v.array[:0]
	for i, part := range v.parts {
		if take := min(len(part), n); take > 0 {
			v.buffers = append(v.buffers, part[:take])
			v.parts[i] = part[take:]
			n -= take
		}
	}
	return nonblock.WriteBuffers(conn, &v.buffers)
}

// writeVector writes three buffers to the connection, in chunks if they are large.
func (s *Session) writeVector(head, value, tail []byte) error {
	if s.vector == nil {
		s.vector = new(vector)
	}
	v := s.vector
	v.parts = [...][]byte{head, value, tail}
	defer func() { *v = vector{} }() // do not keep the buffers alive
	if v.len() > largeData() {
		return s.large.writeLarge(s.conn, v, &s.pending)
	}
	return v.writeTo(s.conn, v.len())
}
