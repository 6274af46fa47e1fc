package rdb

import (
	"encoding/binary"
	"io"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file estimates the memory for decoding a DUMP payload from its structure. The length of a
// payload says little: its strings may be compressed, and a short element takes far more memory in
// a table than in the payload.
//
// A decoder that stops at a limit would need no second description of the format. However, a
// transaction must be refused before its first command, so the estimate is needed in advance. It
// decides whether a logged RESTORE runs, so changing it needs a feature level.

// These are the bytes that a decoded value needs for each element, beside the element's text.
const (
	elementBytes    = 96  // A member, a field, a node, or a string item of a module's value.
	timedFieldBytes = 200 // A field that can expire.
	numberBytes     = 16  // A numeric item of a module's value.
	pendingBytes    = 160 // An unacknowledged entry of a stream.
	readerBytes     = 256 // A stream's group or consumer.
)

// DumpMemory estimates the most memory that Decoder.Dump uses at one time for a payload, under
// the given limits. The payload may be malformed.
func DumpMemory(payload []byte, limits *keyspace.Limits) int64 {
	if len(payload) <= dumpFooter {
		return 0
	}
	m := measure{src: source{buf: payload[1 : len(payload)-dumpFooter], eof: io.EOF}, limits: limits}
	m.value(payload[0])
	// A value that preallocates, such as a t-digest, has its size in parameters that only its type
	// can read. It is therefore decoded here, if its payload is small.
	const decodable = 4 << 20
	t := keyspace.ObjectTypeByID(DumpedModuleID(payload))
	if t != nil && t.Preallocates && m.kept < decodable {
		if v, err := ParseLenientDump(payload, limits); err == nil {
			size := int64(v.MemUsage())
			m.kept, m.temporary = max(m.kept, size), max(m.temporary, 4*size) // Each decoding leaves garbage.
		}
	}
	unread := int64(len(m.src.buf) - m.src.pos)
	return m.kept + m.kept/8 + m.temporary + 4*unread
}

// A measure adds up the memory of a value while it skips over it. It stops at the first error.
type measure struct {
	src       source
	limits    *keyspace.Limits
	failed    bool
	kept      int64 // What the decoded value takes.
	temporary int64 // The most that one string needs beside that.

	stored     []byte // The last string, as it is in the payload.
	compressed bool
}

func (m *measure) value(valueType byte) {
	switch valueType {
	case typeString:
		m.blob()
	case typeList, typeSet:
		m.each(elementBytes, m.element)
	case typeListQuick2:
		m.each(elementBytes, func() { m.count(); m.blob() })
	case typeListQuicklist:
		m.each(elementBytes, m.element)
	case typeZSet:
		m.each(elementBytes, func() { m.element(); m.textScore() })
	case typeZSet2:
		m.each(elementBytes, func() { m.element(); m.skip(8) })
	case typeHash:
		m.each(elementBytes, func() { m.element(); m.element() })
	case typeHashTimed:
		m.each(timedFieldBytes, func() { m.element(); m.element(); m.skip(8) })
	case typeHashMetadata:
		m.skip(8)
		m.each(timedFieldBytes, func() { m.count(); m.element(); m.element() })
	case typeHashListpackEx:
		m.skip(8)
		m.packed(listpackCount, 3, 0, timedFieldBytes)
	case typeListZiplist:
		m.element()
	case typeSetIntset:
		m.packed(intsetCount, 1, m.limits.SetMaxIntsetEntries, elementBytes)
	case typeSetListpack:
		m.packed(listpackCount, 1, 0, elementBytes)
	case typeZSetListpack:
		m.packed(listpackCount, 2, m.limits.ZsetMaxListpackEntries, elementBytes)
	case typeZSetZiplist:
		m.packed(ziplistCount, 2, m.limits.ZsetMaxListpackEntries, elementBytes)
	case typeHashListpack:
		m.packed(listpackCount, 2, m.limits.HashMaxListpackEntries, elementBytes)
	case typeHashZiplist:
		m.packed(ziplistCount, 2, m.limits.HashMaxListpackEntries, elementBytes)
	case typeHashZipmap:
		m.packed(func([]byte) (int64, bool) { return 0, false }, 2, 0, elementBytes)
	case typeHashDump, typeHashDumpPacked:
		m.templateHash(valueType)
	case typeStream1, typeStream2, typeStream3, typeStream4, typeStream5, typeStreamOwn:
		m.stream(valueType)
	case typeModule2:
		m.module()
	}
}

// each reads a count, and measures that many elements.
func (m *measure) each(overhead int64, element func()) {
	for n := m.count(); n > 0 && !m.failed; n-- {
		element()
		m.kept += overhead
	}
}

func (m *measure) count() uint64 {
	if m.failed {
		return 0
	}
	n, err := m.src.count()
	if m.failed = err != nil; m.failed {
		return 0
	}
	return n
}

func (m *measure) counts(n int) {
	for range n {
		m.count()
	}
}

func (m *measure) skip(n uint64) {
	if m.failed = m.failed || n > uint64(len(m.src.buf)-m.src.pos); !m.failed {
		m.src.pos += int(n)
	}
}

// blob measures a string that the value keeps as it is read. It returns the string's length.
func (m *measure) blob() int64 {
	if m.failed {
		return 0
	}
	n, special, _, err := m.src.length()
	var compressed uint64
	end := func(length uint64) {
		from := m.src.pos
		m.skip(length)
		m.stored, m.compressed = m.src.buf[from:m.src.pos], special
	}
	switch {
	case err != nil || special && n > encLZF:
		m.failed = true
	case !special:
		end(n)
	case n == encLZF:
		compressed, n = m.count(), m.count()
		end(compressed)
		m.failed = m.failed || !lzfFits(int(compressed), n)
	default: // An integer of 1, 2 or 4 bytes.
		end(1 << (n - encInt8))
		n = 8
	}
	if m.failed {
		return 0
	}
	m.kept += int64(n)
	m.temporary = max(m.temporary, int64(compressed))
	return int64(n)
}

// element measures a string that the value copies.
func (m *measure) element() {
	n := m.blob()
	m.temporary = max(m.temporary, n+n/8)
}

// packed measures a collection in one string, which has that many items for each element. If it has
// more than mostPacked elements, the decoder converts it to a table.
func (m *measure) packed(count itemCount, items int64, mostPacked int, overhead int64) {
	const shortestItem = 2
	n := m.blob()
	var header [10]byte
	if m.compressed {
		decompressPrefix(header[:], m.stored)
	} else {
		copy(header[:], m.stored)
	}
	elements := n / shortestItem / items
	if claimed, known := count(header[:]); known { // The decoder refuses a wrong count.
		elements = min(elements, claimed/items)
	}
	if elements > int64(mostPacked) {
		m.kept += elements * overhead
	}
	m.temporary = max(m.temporary, 2*n)
}

// An itemCount returns the number of items that a header states, unless it is too large for that.
type itemCount func(header []byte) (n int64, known bool)

func listpackCount(header []byte) (int64, bool) { return shortCount(header[4:]) }

func ziplistCount(header []byte) (int64, bool) { return shortCount(header[8:]) }

func intsetCount(header []byte) (int64, bool) {
	return int64(binary.LittleEndian.Uint32(header[4:])), true
}

func shortCount(b []byte) (int64, bool) {
	n := binary.LittleEndian.Uint16(b)
	return int64(n), n < math.MaxUint16
}

// textScore skips a score in the format of Decoder.scoreText.
func (m *measure) textScore() {
	if m.skip(1); !m.failed && m.src.buf[m.src.pos-1] < 253 {
		m.skip(uint64(m.src.buf[m.src.pos-1]))
	}
}

// templateHash measures a hash in the format of value_template.go.
func (m *measure) templateHash(valueType byte) {
	if namesArePacked := m.count() == 0; namesArePacked {
		m.packed(listpackCount, 1, 0, elementBytes)
	} else {
		m.each(elementBytes, m.element)
	}
	if valueType == typeHashDumpPacked {
		m.element()
	}
	for !m.failed {
		m.element()
	}
}

// stream measures the entries and groups of a stream. It leaves the producers unread.
func (m *measure) stream(valueType byte) {
	counters, groupCounters, consumerTimes := 8, 3, uint64(2)
	switch valueType {
	case typeStream1:
		counters, groupCounters, consumerTimes = 3, 2, 1
	case typeStream2:
		consumerTimes = 1
	}
	ids := func() { m.each(0, func() { m.skip(streamIDSize) }) }
	m.each(elementBytes, func() { m.element(); m.blob() })
	m.counts(counters)
	m.each(readerBytes, func() {
		m.element()
		m.counts(groupCounters)
		m.each(pendingBytes, func() { m.skip(streamIDSize + 8); m.count() })
		m.each(readerBytes, func() { m.element(); m.skip(8 * consumerTimes); ids() })
		if valueType == typeStream5 {
			ids()
		}
	})
}

// module measures the items of a module's value.
func (m *measure) module() {
	for m.count(); !m.failed; m.kept += numberBytes {
		switch m.count() {
		case moduleSigned, moduleUnsigned:
			m.count()
		case moduleFloat:
			m.skip(4)
		case moduleDouble:
			m.skip(8)
		case moduleString: // It is copied into an item, and again when the type reassembles that.
			n := m.blob()
			m.kept, m.temporary = m.kept+elementBytes, max(m.temporary, 2*n+n/2)
		default:
			return
		}
	}
}
