package keyspace

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
)

// This file deduplicates messages for idempotent XADD. A producer gives each message an ID. The
// stream remembers the resulting entry for a limited time, so that a retry adds no second entry.
//
// Only digests of producer names and message IDs are stored, so memory does not depend on their
// length. The indexes reuse the stream's copy-on-write idIndex, with StreamID as a generic 128-bit
// key.
//
// Source: "Idempotent message processing" in the Redis 8.6 docs.

// ProducedID identifies a message of a producer.
type ProducedID struct {
	producer uint64
	message  StreamID // 128 bits of a digest
}

// NewProducedID identifies a message by the ID that its producer gave it.
func NewProducedID(producer, id []byte) ProducedID { return producedID(producer, 'i', id) }

// ContentID identifies a producer's message by its field-value pairs, regardless of their order.
func ContentID(producer []byte, pairs [][]byte) ProducedID {
	sums := make([][sha256.Size]byte, 0, len(pairs)/2)
	for i := 0; i+1 < len(pairs); i += 2 {
		sums = append(sums, digestOf(pairs[i], pairs[i+1]))
	}
	slices.SortFunc(sums, func(a, b [sha256.Size]byte) int { return bytes.Compare(a[:], b[:]) })
	all := make([]byte, 0, len(sums)*sha256.Size)
	for i := range sums {
		all = append(all, sums[i][:]...)
	}
	return producedID(producer, 'c', all)
}

func producedID(producer []byte, kind byte, id []byte) ProducedID {
	whose, both := digestOf(producer), digestOf(producer, []byte{kind}, id)
	return ProducedID{binary.BigEndian.Uint64(whose[:]), StreamID{binary.BigEndian.Uint64(both[:]), binary.BigEndian.Uint64(both[8:])}}
}

// digestOf hashes parts with length prefixes, so that their boundaries affect the digest.
func digestOf(parts ...[]byte) (sum [sha256.Size]byte) {
	h := sha256.New()
	var size [8]byte
	for _, p := range parts {
		binary.BigEndian.PutUint64(size[:], uint64(len(p)))
		h.Write(size[:])
		h.Write(p)
	}
	h.Sum(sum[:0])
	return sum
}

// Defaults and limits of deduplication.
const (
	ProducedSeconds = 100 // The default retention time.
	ProducedMost    = 100 // The default number of messages per producer.

	MostProducedSeconds = 86_400
	MostProduced        = 10_000

	// maxTrackedMessages limits the messages of all producers of a stream, to about 200 MB.
	maxTrackedMessages = 1 << 20
	// maxExpiredPerAdd limits how many old messages one call of Remember removes.
	maxExpiredPerAdd = 256
)

// StreamProducers is the deduplication state of a stream.
type StreamProducers struct {
	Seconds, Most     int64 // The retention time, and the maximum messages per producer.
	Added, Duplicates uint64

	known      idIndex[Produced]   // Keyed by message digest.
	age        idIndex[ProducedID] // Keyed by (0, sequence number).
	byProducer idIndex[struct{}]   // Keyed by (producer, sequence number).
	counts     idIndex[uint32]     // Message counts, keyed by (producer, 0).
	number     uint64              // The last sequence number.
}

// Produced is a message that a stream remembers.
type Produced struct {
	Time  int64 // When it was added, in Unix ms.
	Entry StreamID

	producer, number uint64
}

// Producers returns the deduplication state for reading, or nil if there is none.
func (s *Stream) Producers() *StreamProducers { return s.producers }

// ModifyProducers returns the deduplication state for writing. It creates the state if it is
// missing, and copies it if it is shared.
func (s *Stream) ModifyProducers() *StreamProducers {
	switch p := s.producers; {
	case p == nil:
		s.producers = &StreamProducers{Seconds: ProducedSeconds, Most: ProducedMost}
		s.producers.reset(s.nodes.epoch)
	case p.known.epoch != s.nodes.epoch:
		own, epoch := *p, s.nodes.epoch
		own.known, own.age, own.byProducer, own.counts = p.known.in(epoch), p.age.in(epoch), p.byProducer.in(epoch), p.counts.in(epoch)
		s.producers = &own
	}
	return s.producers
}

// ForgetProducers drops the deduplication state.
func (s *Stream) ForgetProducers() { s.producers = nil }

// reset forgets all messages.
func (p *StreamProducers) reset(epoch uint32) {
	p.known, p.age, p.byProducer, p.counts = idIndex[Produced]{epoch: epoch}, idIndex[ProducedID]{epoch: epoch}, idIndex[struct{}]{epoch: epoch}, idIndex[uint32]{epoch: epoch}
}

// Limit sets the retention time and the maximum messages per producer. Changing either forgets all
// messages.
func (p *StreamProducers) Limit(seconds, most int64) {
	if seconds != p.Seconds || most != p.Most {
		p.Seconds, p.Most = seconds, most
		p.reset(p.known.epoch)
	}
}

// Find returns the entry that was added for a message, unless the message is unknown or has
// expired.
func (p *StreamProducers) Find(id ProducedID, now int64) (StreamID, bool) {
	m := p.known.find(id.message)
	if m == nil || p.expired(m, now) {
		return StreamID{}, false
	}
	return m.Entry, true
}

func (p *StreamProducers) expired(m *Produced, now int64) bool { return now-m.Time >= 1000*p.Seconds }

// Remember records the entry that was added for a message at time (Unix ms). It evicts messages
// that have expired or exceed the limits.
func (p *StreamProducers) Remember(id ProducedID, entry StreamID, time int64) {
	p.forget(id) // An expired record of it may remain.
	for range maxExpiredPerAdd {
		oldest := p.age.at(p.age.first())
		if oldest == nil || p.age.len() < maxTrackedMessages && !p.expired(p.known.find(oldest.v.message), time) {
			break
		}
		p.forget(oldest.v)
	}
	whose := StreamID{MS: id.producer}
	if n := p.counts.find(whose); n != nil && int64(*n) >= p.Most {
		first := p.byProducer.at(p.byProducer.seek(whose)).id
		p.forget(*p.age.find(StreamID{Seq: first.Seq}))
	}
	p.add(id, entry, time)
}

// Load appends a message while a stream is being loaded, without applying the limits.
func (p *StreamProducers) Load(id ProducedID, entry StreamID, time int64) error {
	if p.known.find(id.message) != nil {
		return fmt.Errorf("%w: a producer has sent a message twice", ErrStream)
	}
	p.add(id, entry, time)
	return nil
}

func (p *StreamProducers) add(id ProducedID, entry StreamID, time int64) {
	p.number++
	p.known.put(id.message, Produced{time, entry, id.producer, p.number})
	p.age.put(StreamID{Seq: p.number}, id)
	p.byProducer.put(StreamID{id.producer, p.number}, struct{}{})
	whose, count := StreamID{MS: id.producer}, uint32(0)
	if n := p.counts.find(whose); n != nil {
		count = *n
	}
	p.counts.put(whose, count+1)
}

// forget forgets a message, if it is known.
func (p *StreamProducers) forget(id ProducedID) {
	m := p.known.find(id.message)
	if m == nil {
		return
	}
	producer, number := m.producer, m.number
	p.known.delete(id.message)
	p.age.delete(StreamID{Seq: number})
	p.byProducer.delete(StreamID{producer, number})
	whose := StreamID{MS: producer}
	if n := *p.counts.find(whose); n > 1 {
		p.counts.put(whose, n-1)
	} else {
		p.counts.delete(whose)
	}
}

// Count returns the number of unexpired messages, and of producers that have any.
func (p *StreamProducers) Count(now int64) (messages, producers int) {
	messages, producers = p.known.len(), p.counts.len()
	left := map[uint64]uint32{} // Remaining messages of the producers that have expired ones.
	for at := p.age.first(); p.age.at(at) != nil; at = p.age.after(at) {
		id := p.age.at(at).v
		if !p.expired(p.known.find(id.message), now) {
			break
		}
		messages--
		n, met := left[id.producer]
		if !met {
			n = *p.counts.find(StreamID{MS: id.producer})
		}
		if n--; n == 0 {
			producers--
		}
		left[id.producer] = n
	}
	return messages, producers
}

// Each calls fn for the messages in arrival order, starting at a sequence number, until it returns
// false.
func (p *StreamProducers) Each(number uint64, fn func(number uint64, id ProducedID, m *Produced) bool) {
	for at := p.age.seek(StreamID{Seq: number}); p.age.at(at) != nil; at = p.age.after(at) {
		e := p.age.at(at)
		if !fn(e.id.Seq, e.v, p.known.find(e.v.message)) {
			return
		}
	}
}

// Len returns the number of stored messages, including expired ones.
func (p *StreamProducers) Len() int { return p.known.len() }

// Raw returns the digests of which an ID consists.
func (id ProducedID) Raw() (producer uint64, message StreamID) { return id.producer, id.message }

// RawProducedID returns the ID that has these digests.
func RawProducedID(producer uint64, message StreamID) ProducedID {
	return ProducedID{producer, message}
}

// memUsage estimates the bytes of memory, of the contents only.
func (p *StreamProducers) memUsage() int {
	const self, message, producer = 256, 48 + 40 + 16 + 16, 24
	return self + p.known.len()*message + p.counts.len()*producer
}
