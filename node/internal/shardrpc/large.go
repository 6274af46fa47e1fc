package shardrpc

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// Forwarded commands, cross-shard transactions and their replies can be too large for one frame
// between nodes. A message that exceeds one piece (PieceBytes) therefore travels in several calls,
// under a number that identifies it. The caller fetches the pieces of an answer. For a request, it
// first sends the pieces, and then makes the call with the number in place of the request. A
// transfer has no deadline while it advances.
//
// Packages forward and lending each encode their own headers for the pieces. Splitting frames in
// package peer would be more uniform, but nodes of earlier releases expect those two formats.

const (
	// PieceBytes is well below the limit for a frame, because heartbeats share the connections.
	PieceBytes = 16 << 20
	// MaxBytes limits the total size of the messages in one Messages. A single answer may exceed
	// it.
	MaxBytes = 1 << 30
	// idleLimit is how long a message is kept after its last piece, in addition to the time that
	// such a piece takes at slowest bytes per second.
	idleLimit = 30 * time.Second
	slowest   = 256 << 10
)

// ErrNoMessage means that a message has expired, or that a piece does not fit it.
var ErrNoMessage = errors.New("this message is no longer available")

// Messages stores large messages in transit. The zero value is ready for concurrent use.
type Messages struct {
	mu    sync.Mutex
	kept  map[messageID]*message
	bytes int
}

type messageID struct {
	node    string
	request bool // It comes from that node. Otherwise it is an answer to it.
	number  uint64
}

type message struct {
	data    []byte // Its capacity is the size of the whole message.
	expiry  *time.Timer
	release func()
}

// NewNumber returns a number for a message. It is random, because another node may still use those of
// an earlier process.
func NewNumber() uint64 { return rand.Uint64()>>2 + 1 }

func idleAfter(piece int) time.Duration { return idleLimit + time.Duration(piece/slowest)*time.Second }

// Keep stores an answer until a node has fetched it, and returns its number. On success, release is
// called when the answer is dropped. It must not block.
func (s *Messages) Keep(node string, answer []byte, release func()) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := messageID{node: node, number: NewNumber()}
	m, err := s.addLocked(id, len(answer))
	if err == nil {
		m.data, m.release = answer[:len(answer):len(answer)], release
	}
	return id.number, err
}

func (s *Messages) addLocked(id messageID, size int) (*message, error) {
	if s.removeLocked(id); s.bytes > 0 && s.bytes+size > MaxBytes {
		return nil, store.ErrOverloaded
	}
	if s.kept == nil {
		s.kept = map[messageID]*message{}
	}
	m := &message{release: func() {}, expiry: time.AfterFunc(idleAfter(min(size, PieceBytes)), func() { s.remove(id) })}
	s.kept[id], s.bytes = m, s.bytes+size
	return m, nil
}

// Piece returns up to size bytes of an answer. The last piece drops it.
func (s *Messages) Piece(node string, number, offset uint64, size int) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := messageID{node: node, number: number}
	m := s.kept[id]
	if m == nil || offset >= uint64(len(m.data)) {
		return nil, ErrNoMessage
	}
	rest := m.data[offset:]
	if m.expiry.Reset(idleAfter(size)); len(rest) <= size {
		s.removeLocked(id)
	}
	return rest[:min(size, len(rest))], nil
}

// Receive adds the next piece to a request of size bytes.
func (s *Messages) Receive(node string, number, size, offset uint64, piece []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := messageID{node, true, number}
	if offset == 0 && size <= MaxBytes {
		m, err := s.addLocked(id, int(size))
		if err != nil {
			return err
		}
		m.data = make([]byte, 0, size)
	}
	m := s.kept[id]
	if m == nil || offset != uint64(len(m.data)) || len(piece) > cap(m.data)-len(m.data) {
		return ErrNoMessage
	}
	m.data = append(m.data, piece...)
	m.expiry.Reset(idleAfter(len(piece)))
	return nil
}

// Take returns and drops a request. It returns nil unless all of it has arrived.
func (s *Messages) Take(node string, number uint64) []byte {
	if data := s.remove(messageID{node, true, number}); len(data) == cap(data) {
		return data
	}
	return nil
}

// Drop forgets the messages of a node whose connection has closed.
func (s *Messages) Drop(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.kept {
		if id.node == node {
			s.removeLocked(id)
		}
	}
}

func (s *Messages) remove(id messageID) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.removeLocked(id)
}

func (s *Messages) removeLocked(id messageID) []byte {
	m := s.kept[id]
	if m == nil {
		return nil
	}
	delete(s.kept, id)
	s.bytes -= cap(m.data)
	m.expiry.Stop()
	m.release()
	return m.data
}

// PieceContext returns the context for the call that carries one piece. Package peer ends the call much
// sooner if its connection stalls.
func PieceContext(m *peer.Mux, node string) (context.Context, context.CancelFunc) {
	return m.TransferContext(context.Background(), node, idleLimit)
}

// Fetch returns an answer of size bytes that begins with first. The only error is store.ErrUncertain.
func Fetch(first []byte, size uint64, piece func(offset uint64) ([]byte, error)) ([]byte, error) {
	all := append(make([]byte, 0, min(size, MaxBytes+PieceBytes)), first...)
	for uint64(len(all)) < size {
		b, err := piece(uint64(len(all)))
		if err != nil || len(b) == 0 {
			break
		}
		all = append(all, b...)
	}
	if uint64(len(all)) != size {
		return nil, store.ErrUncertain
	}
	return all, nil
}
