package staging

import (
	"encoding/binary"
	"errors"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
)

// This file defines the stream of records that an atomic restore sends to each shard, before all
// shards switch to the new data together. A record is its Kind, the length of its body in four
// big-endian bytes, and the body. The stream begins with the Definitions of function libraries,
// search indexes and change captures, continues with keys and parts of large values, and ends with
// KindEnd.

// Kind is the type of a record.
type Kind byte

// These are the types of records.
const (
	KindDefinitions Kind = 'd'
	KindKeys        Kind = 'k' // A complete RDB file with keys and Hidden values.
	KindPart        Kind = 'p'
	KindEnd         Kind = 'e' // It has no body.
)

const (
	// HeadSize is the number of bytes before a record's body.
	HeadSize = 5
	// MaxRecord limits a body. Only a huge element, or the groups of a stream, make it large.
	MaxRecord = 1 << 30
	// MaxWrite limits the bytes that one command adds to a stream. It is below the smallest value of
	// proto-max-bulk-len.
	MaxWrite = 512 << 10

	maxMemory = 1 << 44 // Bounds the stated sizes, so that their sums cannot overflow.
)

// ErrMalformed means that a stream does not follow the format.
var ErrMalformed = errors.New("malformed record")

// Definitions is everything that a restore installs apart from keys.
type Definitions struct {
	Libraries []string
	Add       catalog.Catalog // All indexes, and the captures to create unless they exist.
	Drop      catalog.Catalog // The captures to drop first. Only their databases and names count.

	IndexMemory int64 // What the shard's indexes will need, or zero if that is unknown.
}

// ParseDefinitions decodes the body of a record.
func ParseDefinitions(body []byte) (Definitions, error) {
	r := wire.Reader{Rest: body}
	d := Definitions{Libraries: r.Strings(), Add: catalog.Read(&r), Drop: catalog.Read(&r), IndexMemory: int64(min(r.Number(), maxMemory))}
	if !r.Done() || len(catalog.Catalog{Indexes: d.Add.Indexes}.Content()) > catalog.MaxIndexBytes {
		return d, ErrMalformed
	}
	return d, nil
}

// Part is a part of a large value. The parts of a value are consecutive records.
type Part struct {
	DB       int
	Key      []byte
	ExpireAt int64
	Usage    rdb.Usage
	Memory   int64 // Of the whole key. It is set only in the first part.
	Length   int   // Of the whole value, if that is a string.
	Last     bool
	Payload  []byte // From rdb.Parts.
}

func (p *Part) append(dst []byte) []byte {
	dst = wire.AppendNumbers(wire.AppendBytes(dst, p.Key), uint64(p.DB), uint64(p.ExpireAt),
		uint64(p.Usage.Idle), uint64(p.Usage.Frequency), uint64(p.Memory), uint64(p.Length))
	return append(wire.AppendBool(dst, p.Last), p.Payload...)
}

// ParsePart decodes the body of a record, and verifies the payload's checksum.
func ParsePart(body []byte) (Part, error) {
	r := wire.Reader{Rest: body}
	p := Part{
		Key: r.Bytes(), DB: int(r.Number()), ExpireAt: int64(r.Number()),
		Usage:  rdb.Usage{Idle: int64(r.Number()), Frequency: int64(r.Number())},
		Memory: int64(r.Number()), Length: int(r.Number()), Last: r.Bool(),
	}
	p.Payload = r.Rest
	const sumSize = 8
	end := len(p.Payload) - sumSize
	switch {
	case r.Bad, end <= 0, p.Memory < 0, p.Memory > maxMemory, p.Length < 0, p.Length > keyspace.MaxString,
		p.Usage.Frequency > 255, binary.LittleEndian.Uint64(p.Payload[end:]) != rdb.CRC64(0, p.Payload[:end]):
		return p, ErrMalformed
	}
	return p, nil
}

// MemoryOf estimates the memory that the key in a record takes in a server.
func MemoryOf(rec *rdb.Record) int64 {
	n := int64(keyspace.KeyCost(len(rec.Key)) + rec.Value.MemUsage())
	if rec.ExpireAt != 0 {
		n += keyspace.ExpiryCost
	}
	return n
}
