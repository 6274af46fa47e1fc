package transport

import (
	"strconv"
	"time"

	"github.com/quorate/quorate/resp"
)

// This file emulates the replication offset of INFO and ROLE. The offset grows with writes, and a
// replica that has caught up reports the same value as its primary. While Redis replicas are
// attached, it counts the bytes of their stream, as they do. That stream is generated only for them
// and for append-only files. Without it, the offset grows by one for each log entry. Raft followers
// know only their log index, and ask the primary which offset corresponds to it.

// Offset is a primary's replication offset.
type Offset struct {
	At    int64
	Index uint64 // the Raft log index that corresponds to At
	ID    string // the primary's replication ID
}

func (s *Server) applied() uint64 {
	if s.opts.Applied == nil {
		return 0
	}
	return s.opts.Applied()
}

// offsetLocked returns the present offset, given the applied log index. The caller holds feeds.mu.
// Without a stream, feeds.ahead makes the offset continue from where the last stream ended.
func (s *Server) offsetLocked(applied uint64) int64 {
	if len(s.feeds.list) > 0 {
		return s.feeds.offset
	}
	return max(int64(applied)+s.feeds.ahead, s.feeds.offset)
}

// Offset returns the replication offset that this server reports as a primary.
func (s *Server) Offset() Offset {
	s.feeds.mu.Lock()
	defer s.feeds.mu.Unlock()
	applied := s.applied()
	return Offset{At: s.offsetLocked(applied), Index: applied, ID: s.opts.ReplID}
}

// offsetHere answers another node's OffsetOf.
func offsetHere(s *Session, _ [][]byte) {
	o := s.srv.Offset()
	s.Array(3)
	s.BulkString(strconv.FormatInt(o.At, 10))
	s.BulkString(strconv.FormatUint(o.Index, 10))
	s.BulkString(o.ID)
}

// OffsetOf asks another node for its Offset. It returns false if there is no valid answer in time.
func (s *Server) OffsetOf(node string) (o Offset, ok bool) {
	if s.opts.Others == nil {
		return o, false
	}
	answer := make(chan []byte, 1)
	s.opts.Others.Ask(node, appendRequest(nil, "OFFSET", nil), offsetTimeout, func(b []byte, err error) {
		if err != nil {
			b = nil
		}
		answer <- b
	})
	b := <-answer
	if resp.HeadLen(b) == 0 || b[0] != '*' {
		return o, false
	}
	var words []string
	for _, item := range items(b) {
		words = append(words, string(item[resp.HeadLen(item):len(item)-2]))
	}
	if len(words) != 3 {
		return o, false
	}
	at, err := strconv.ParseInt(words[0], 10, 64)
	index, ierr := strconv.ParseUint(words[1], 10, 64)
	return Offset{At: at, Index: index, ID: words[2]}, err == nil && ierr == nil
}

// offsetTimeout is how long INFO waits for the primary's offset.
const offsetTimeout = 500 * time.Millisecond

// On extrapolates the offset to another log index, counting one for each entry.
func (o Offset) On(index uint64) int64 { return max(o.At+int64(index)-int64(o.Index), 0) }
