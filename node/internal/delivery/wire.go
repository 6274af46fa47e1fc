package delivery

import (
	"encoding/binary"
	"errors"

	"github.com/quorate/quorate/internal/wire"
)

// The services that carry Pub/Sub messages and keyspace events between nodes. All numbers are
// uvarints. A run ID identifies one process of a node. Listeners are subscribers and CLIENT
// TRACKING clients. A message is counted if its sender wants the result, such as the number of
// receivers.
const (
	// svcBatch: the sender's run ID, the batch's number, messages -> the receiver's status, and the
	// result of each counted message.
	svcBatch byte = 151
	// svcAnnounce: the sender's status -> the receiver's run ID, and how often the sender may have
	// missed the receiver's messages.
	svcAnnounce byte = 152
)

var errMalformed = errors.New("malformed batch or announcement")

// Kind is the kind of a message.
type Kind byte

// The kinds that clients receive.
const (
	Published      Kind = iota // by PUBLISH
	ShardPublished             // by SPUBLISH
	Event                      // a keyspace event
)

// The kinds that only nodes see.
const (
	kindRequest Kind = iota + 16 // the payload is for Clients.Answer
	kindPrimary                  // the sender is about to serve the shard of the position
	kindProbe                    // asks for the status; the sender serves the position's shard, if any
	kindLapse                    // a node misses the sender's messages; the channel holds its ID
	kindResend                   // old messages follow, up to the position; 0.7.0 ignores it
)

// countedFlag is added to the kind of a message whose result the sender wants.
const countedFlag = 1 << 7

// Position is the log entry that caused a message. Index is 0 for a message that is not in a log.
type Position struct {
	Group uint32
	Index uint64
	Time  int64 // Unix ms
}

type message struct {
	kind             Kind
	counted          bool
	at               Position
	channel, payload []byte
}

// fromPrimary reports whether the message shows that its sender serves the shard of its position.
func (m *message) fromPrimary() bool {
	return m.kind == kindPrimary || m.at.Index != 0 || m.kind == kindProbe && m.at.Group != 0
}

// append appends the message's length and then its kind, position, channel and payload.
func (m *message) append(dst []byte) []byte {
	var buf [48]byte
	head := append(buf[:0], byte(m.kind))
	if m.counted {
		head[0] |= countedFlag
	}
	head = appendNumbers(head, uint64(m.at.Group), m.at.Index, uint64(m.at.Time), uint64(len(m.channel)))
	dst = binary.AppendUvarint(dst, uint64(len(head)+len(m.channel)+len(m.payload)))
	return append(append(append(dst, head...), m.channel...), m.payload...)
}

// readMessage reads what append has written. The message refers to the reader's bytes.
func readMessage(batch *wire.Reader) (m message, ok bool) {
	r := wire.Reader{Rest: batch.Bytes()}
	kind := r.Byte()
	m.kind, m.counted = Kind(kind&^countedFlag), kind&countedFlag != 0
	m.at = Position{Group: uint32(r.Number()), Index: r.Number(), Time: int64(r.Number())}
	m.channel = r.Bytes()
	m.payload = r.Rest
	return m, !batch.Bad && !r.Bad
}

// status describes whether a node has listeners.
type status struct {
	run   uint64 // Identifies the node's process.
	epoch uint64 // rises with each change, and is odd while it has listeners
}

func (s status) listening() bool { return s.epoch%2 == 1 }

func (s status) append(dst []byte) []byte { return appendNumbers(dst, s.run, s.epoch) }

func readStatus(r *wire.Reader) status { return status{run: r.Number(), epoch: r.Number()} }

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}
