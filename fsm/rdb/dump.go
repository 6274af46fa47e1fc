package rdb

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/quorate/quorate/fsm/keyspace"
)

// dumpFooter is the length of what ends a payload of DUMP and RESTORE, which is
//
//	<type> <value> <version u16> <CRC-64 of everything before it>
//
// with little-endian numbers.
const dumpFooter = 2 + 8

// ErrDump is returned for a payload of a newer version or with a wrong
// checksum: RESTORE's "DUMP payload version or checksum are wrong". Any other
// error is its "Bad data format".
var ErrDump = errors.New("payload version or checksum are wrong")

// AppendDump appends the payload for a value, as Redis 7.0 writes it but for
// the order of elements that have none, with long strings compressed.
func AppendDump(dst []byte, v *keyspace.Value) []byte { return appendDump(dst, v, false) }

// AppendPlainDump is AppendDump without compression.
func AppendPlainDump(dst []byte, v *keyspace.Value) []byte { return appendDump(dst, v, true) }

// Payload says what a payload for others is like.
type Payload struct {
	Uncompressed bool
	Form         Form   // of hashes whose fields expire
	Modules      bool   // See Encoder.Modules.
	Key          []byte // The value's key, which Redis's layout of a series includes. It may be nil.
}

// AppendDumpAs is AppendDump for a payload of that kind.
func AppendDumpAs(dst []byte, v *keyspace.Value, p Payload) []byte {
	e := Encoder{LikeRedis: true, Uncompressed: p.Uncompressed, Form: p.Form, Modules: p.Modules, dumpedKey: p.Key}
	return e.dump(dst, v)
}

// Readable70 reports whether Redis 7.0 reads a payload that is sound.
func Readable70(b []byte) bool {
	return binary.LittleEndian.Uint16(b[len(b)-dumpFooter:]) <= Version && b[0] <= typeStream2
}

// DumpedModuleID returns the module ID of the value in a payload, or 0 if it has none.
func DumpedModuleID(b []byte) uint64 {
	if len(b) < 10+dumpFooter || b[0] != typeModule2 || b[1] != len64 {
		return 0
	}
	return binary.BigEndian.Uint64(b[2:])
}

// IsStreamDump reports whether a payload from AppendWholeDump holds a stream.
func IsStreamDump(b []byte) bool {
	return len(b) > 0 && (b[0] == typeStream2 || b[0] == typeStream3 || b[0] == typeStreamOwn)
}

// AppendWholeDump is AppendPlainDump for other nodes of this server, with all there is to say about streams and how the value is held:
// ParseDump without limits returns it as it was.
func AppendWholeDump(dst []byte, v *keyspace.Value) []byte {
	return (&Encoder{Uncompressed: true}).dump(dst, v)
}

func appendDump(dst []byte, v *keyspace.Value, plain bool) []byte {
	return (&Encoder{LikeRedis: true, Uncompressed: plain}).dump(dst, v)
}

func (e *Encoder) dump(dst []byte, v *keyspace.Value) []byte {
	start := len(dst)
	e.buf = append(dst, 0)
	e.buf[start] = e.value(v)
	return e.footed(start)
}

// footed returns what was built, with what stands behind the payload that begins at start.
func (e *Encoder) footed(start int) []byte {
	version := uint16(Version)
	switch e.buf[start] {
	case typeHashTimed:
		version = newestValkey
	case typeHashMetadata:
		version = timedRedis
	}
	e.buf = binary.LittleEndian.AppendUint16(e.buf, version)
	return binary.LittleEndian.AppendUint64(e.buf, CRC64(0, e.buf[start:]))
}

// ParseDump returns the value of a payload, held as the limits say, or without limits as AppendWholeDump has found it.
func ParseDump(b []byte, limits *keyspace.Limits) (keyspace.Value, error) {
	return (&Decoder{Limits: limits}).Dump(b)
}

// ParseLenientDump is ParseDump for what another server has dumped, which may be newer: see
// Decoder.Lenient.
func ParseLenientDump(b []byte, limits *keyspace.Limits) (keyspace.Value, error) {
	return (&Decoder{Limits: limits, Lenient: true, Latest: true}).Dump(b)
}

// ParseStrictDump is ParseDump that also refuses what redis-server alone refuses: see Decoder.Strict.
func ParseStrictDump(b []byte, limits *keyspace.Limits) (keyspace.Value, error) {
	return (&Decoder{Limits: limits, Strict: true}).Dump(b)
}

// Dump returns the value of a payload, as the decoder's fields say. The decoder is good for nothing else then.
func (d *Decoder) Dump(b []byte) (keyspace.Value, error) {
	if len(b) < dumpFooter {
		return keyspace.Value{}, ErrDump
	}
	body, footer := b[:len(b)-dumpFooter], b[len(b)-dumpFooter:]
	version := int(binary.LittleEndian.Uint16(footer))
	timed := !d.Untimed && version == newestValkey && b[0] == typeHashTimed
	known := version <= Version || timed ||
		(d.Lenient || d.Newer) && (version <= newestNewerDump || version == newestValkey) || d.Latest && version <= newestRedisLenient
	sum := binary.LittleEndian.Uint64(footer[2:])
	without := sum == 0 && d.Lenient && d.Latest // as Redis 8.10 sends its replicas what HIMPORT has made
	if !known || !without && sum != CRC64(0, b[:len(b)-8]) {
		return keyspace.Value{}, ErrDump
	}
	d.byRedis = version > Version && version != newestValkey
	d.src = source{buf: body, eof: io.EOF}
	v, err := d.dumped()
	if err != nil {
		return keyspace.Value{}, d.fail(err)
	}
	return v, nil
}

func (d *Decoder) dumped() (keyspace.Value, error) {
	valueType, err := d.src.byte()
	if err != nil {
		return keyspace.Value{}, err
	}
	var v keyspace.Value
	if d.grows != nil {
		err = d.grow(valueType)
	} else {
		v, err = d.value(valueType)
	}
	if err != nil {
		return v, err
	}
	if err := d.src.fill(); !errors.Is(err, io.EOF) {
		return v, malformed("bytes behind the value")
	}
	return v, nil
}
