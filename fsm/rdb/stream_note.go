package rdb

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// The streams of Redis 7.0 lack the times at which consumers were last active, and the state for
// deduplication. A file for other servers keeps both in an auxiliary field before the key, which those
// servers ignore. It has each consumer's time, and then any producers as in value_producers.go.

const auxStreamNote = "quorate-stream"

// streamNote writes that field if the stream needs it.
func (e *Encoder) streamNote(s *keyspace.Stream) {
	if !e.LikeRedis || s.Producers() == nil && !s.TellsTimesApart() {
		return
	}
	var note Encoder
	for _, g := range s.Groups() {
		for _, c := range g.Consumers() {
			note.length(uint64(c.Active + 1)) // -1 means never.
		}
	}
	(&producerPieces{of: s.Producers()}).write(&note, math.MaxInt)
	e.Aux(auxStreamNote, string(note.buf))
}

// applyStreamNote completes a key with the field before it. note may be nil.
func applyStreamNote(rec *Record, note []byte) error {
	if note == nil || rec.Kind != KeyValue || rec.Value.Kind() != keyspace.KindStream {
		return nil
	}
	s, d := rec.Value.Stream(), Decoder{src: source{r: bytes.NewReader(note), buf: make([]byte, 0, min(len(note)+1, sourceBuffer))}}
	for _, g := range s.Groups() {
		for _, c := range g.Consumers() {
			active, err := d.src.count()
			if err != nil {
				return err
			}
			c.Active = int64(active) - 1
		}
	}
	if d.Offset() == int64(len(note)) {
		return nil
	}
	return d.ownProducers(s.ModifyProducers())
}
