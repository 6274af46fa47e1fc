package staging

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
)

// This file encodes the data that an atomic restore sends to a shard, which stores it until all
// shards can switch to the new data together. Small keys and internal metadata (Hidden) are grouped
// into short RDB files, and large values are split, so that the shard can check and load one record
// at a time. records.go defines the records.

const (
	recordBytes = 256 << 10 // The usual size of a record. A shard's clients wait while it is checked.
	partsFrom   = 1 << 20   // The memory from which a value is split.
)

// Encoder writes the stream for one shard. After an error, all methods return that error.
type Encoder struct {
	w    io.Writer
	err  error
	keys rdb.Encoder // The unfinished KindKeys record.
	db   int         // The database that is selected there.
	file bytes.Buffer
}

// NewEncoder begins a stream.
func NewEncoder(w io.Writer, d *Definitions) *Encoder {
	e := &Encoder{w: w, keys: rdb.Encoder{Uncompressed: true}}
	e.record(KindDefinitions, wire.AppendNumbers(d.Drop.Append(d.Add.Append(wire.AppendStrings(nil, d.Libraries))), uint64(d.IndexMemory)))
	return e
}

// Key adds the key in a record to a database.
func (e *Encoder) Key(db int, rec *rdb.Record) error {
	usage := rdb.Usage{Idle: rec.Idle, Frequency: rec.Freq}
	if rec.Value.Large() && rec.Value.MemUsage() >= knob.PartsFrom.Of(partsFrom) {
		e.parts(Part{DB: db, Key: rec.Key, ExpireAt: rec.ExpireAt, Usage: usage, Memory: MemoryOf(rec)}, &rec.Value)
		return e.err
	}
	if e.makeRoom(); db != e.db {
		e.db = db
		e.keys.SelectDB(db)
	}
	e.keys.UsedKey(string(rec.Key), rec.ExpireAt, usage, &rec.Value)
	return e.err
}

// Hidden adds a hidden value.
func (e *Encoder) Hidden(h Hidden) error {
	e.makeRoom()
	h.Write(&e.keys)
	return e.err
}

// Close ends the stream.
func (e *Encoder) Close() error {
	e.flush()
	e.record(KindEnd, nil)
	return e.err
}

// makeRoom begins a KindKeys record, unless one is open and not full.
func (e *Encoder) makeRoom() {
	if e.keys.Len() >= knob.ValuePart.Of(recordBytes) {
		e.flush()
	}
	if e.keys.Len() == 0 {
		e.db = 0
		e.keys.Header()
	}
}

func (e *Encoder) flush() {
	if e.keys.Len() == 0 {
		return
	}
	e.file.Reset()
	out := rdb.NewWriter(&e.file)
	_, err := out.Write(e.keys.Bytes())
	e.err = cmp.Or(e.err, err, out.Finish())
	e.record(KindKeys, e.file.Bytes())
	e.keys.Reset()
}

func (e *Encoder) parts(p Part, v *keyspace.Value) {
	if v.Kind() == keyspace.KindString {
		p.Length = v.StrLen()
	}
	parts := rdb.NewParts(v.View())
	defer parts.Release()
	var body []byte
	for more := true; more && e.err == nil; p.Memory = 0 {
		p.Payload, more = parts.Next(p.Payload[:0], knob.ValuePart.Of(recordBytes))
		p.Last = !more
		body = p.append(body[:0])
		e.record(KindPart, body)
	}
}

func (e *Encoder) record(kind Kind, body []byte) {
	if len(body) > MaxRecord {
		e.err = cmp.Or(e.err, fmt.Errorf("an indivisible part of a value has %d bytes, but the limit is %d", len(body), MaxRecord))
	}
	for _, b := range [][]byte{binary.BigEndian.AppendUint32([]byte{byte(kind)}, uint32(len(body))), body} {
		if e.err == nil {
			_, e.err = e.w.Write(b)
		}
	}
}
