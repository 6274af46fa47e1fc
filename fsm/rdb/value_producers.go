package rdb

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file encodes a stream's deduplication state for idempotent XADD, which follows its consumer
// groups. Sizes in parentheses are in bytes:
//
//	Quorate    seconds, limit, added, duplicates, n, n * {producer(8), message(16), time(8), entry(16)}
//	Redis 8.6  seconds, limit, n, n * {producer, m, m * {ID, ms, seq}}, added, duplicates
//
// Quorate stores digests. Redis stores the IDs themselves, and takes the time from the entry's ID.

// producerPieces encodes the deduplication state incrementally.
type producerPieces struct {
	of    *keyspace.StreamProducers // May be nil.
	begun bool
	from  uint64 // The sequence number of the next message.
}

// write writes messages until the Encoder holds size bytes, and reports whether there is more.
func (p *producerPieces) write(e *Encoder, size int) (more bool) {
	if p.of == nil {
		return false
	}
	if !p.begun {
		p.begun = true
		for _, n := range []uint64{uint64(p.of.Seconds), uint64(p.of.Most), p.of.Added, p.of.Duplicates, uint64(p.of.Len())} {
			e.length(n)
		}
	}
	p.of.Each(p.from, func(number uint64, id keyspace.ProducedID, m *keyspace.Produced) bool {
		if e.Len() >= size {
			p.from, more = number, true
			return false
		}
		producer, message := id.Raw()
		e.buf = binary.BigEndian.AppendUint64(e.buf, producer)
		e.rawID(message)
		e.buf = binary.LittleEndian.AppendUint64(e.buf, uint64(m.Time))
		e.rawID(m.Entry)
		return true
	})
	return more
}

// streamProducers reads the deduplication state, if the RDB type has one.
func (d *Decoder) streamProducers(s *keyspace.Stream, valueType byte) error {
	switch valueType {
	case typeStreamOwn:
		return d.ownProducers(s.ModifyProducers())
	case typeStream4, typeStream5:
		return d.redisProducers(s)
	}
	return nil
}

func (d *Decoder) ownProducers(p *keyspace.StreamProducers) error {
	if err := d.producerLimits(p); err != nil {
		return err
	}
	if err := d.counts(&p.Added, &p.Duplicates); err != nil {
		return err
	}
	return d.times(func() error {
		whose, err := d.rawID() // The producer's digest and the first half of the message's.
		if err != nil {
			return err
		}
		rest, err := d.src.uint64()
		if err != nil {
			return err
		}
		time, err := d.src.uint64()
		if err != nil {
			return err
		}
		entry, err := d.rawID()
		if err != nil {
			return err
		}
		id := keyspace.RawProducedID(whose.MS, keyspace.StreamID{MS: whose.Seq, Seq: bits.ReverseBytes64(rest)})
		return sound(p.Load(id, entry, int64(time)))
	})
}

// producerLimits reads the retention time and the maximum messages per producer.
func (d *Decoder) producerLimits(p *keyspace.StreamProducers) error {
	var seconds, most uint64
	if err := d.counts(&seconds, &most); err != nil {
		return err
	}
	if seconds == 0 || seconds > keyspace.MostProducedSeconds || most == 0 || most > keyspace.MostProduced {
		return malformed("a stream that remembers %d messages of a producer for %d seconds", most, seconds)
	}
	p.Limit(int64(seconds), int64(most))
	return nil
}

// redisProducers reads the section that Redis 8.6 writes for every stream. If it is unused and has
// the default limits, the stream gets no deduplication state.
func (d *Decoder) redisProducers(s *keyspace.Stream) error {
	type message struct {
		id    keyspace.ProducedID
		entry keyspace.StreamID
	}
	var all []message
	p := s.ModifyProducers()
	if err := d.producerLimits(p); err != nil {
		return err
	}
	err := d.times(func() error {
		producer, err := d.blob()
		if err != nil {
			return err
		}
		return d.times(func() error {
			id, err := d.blob()
			if err != nil {
				return err
			}
			m := message{id: keyspace.NewProducedID(producer, id)}
			err = d.counts(&m.entry.MS, &m.entry.Seq)
			all = append(all, m)
			return err
		})
	})
	if err != nil {
		return err
	}
	if err := d.counts(&p.Added, &p.Duplicates); err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b message) int { return a.entry.Compare(b.entry) })
	for _, m := range all {
		p.Remember(m.id, m.entry, int64(m.entry.MS))
	}
	if len(all) == 0 && p.Added == 0 && p.Seconds == keyspace.ProducedSeconds && p.Most == keyspace.ProducedMost {
		s.ForgetProducers()
	}
	return nil
}

// streamReleased reads the pending entries that XNACK of Redis 8.8 has released. In Redis they have
// no owner, which it reports as an empty consumer name. Here, a consumer with that name owns them.
func (d *Decoder) streamReleased(g *keyspace.StreamGroup) error {
	var ids []keyspace.StreamID
	err := d.times(func() error {
		id, err := d.rawID()
		ids = append(ids, id)
		return err
	})
	if err != nil || len(ids) == 0 {
		return err
	}
	slices.SortFunc(ids, keyspace.StreamID.Compare)
	nobody := g.CreateConsumer(nil, 0)
	if nobody == nil {
		return d.unsupported("released entries beside those of a consumer without a name")
	}
	for _, id := range ids {
		if err := sound(g.Own(id, nobody)); err != nil {
			return err
		}
	}
	return nil
}
