package lease

import (
	"bytes"
	"encoding/binary"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file defines how leases are stored. A lease (LEASE ACQUIRE) is a key that serves as a lock
// with a deadline and a fencing token. Keys that are attached to it (FENCE ATTACH) are deleted when
// it ends. Each such key has a mark in keyspace.Aside, a database that is hidden from clients. The
// mark is in the key's slot, so that they migrate together. Each slot's last token is stored there
// too, so that tokens keep rising.

// These are the owners of the hidden keys in keyspace.Aside.
const (
	MarkOwner  = 0x6c6561736573 // "leases"
	TokenOwner = 0x746f6b656e73 // "tokens"
)

// Key is a client's key in a database.
type Key struct {
	DB   int
	Name string
}

// Slot returns the key's hash slot.
func (k Key) Slot() uint16 { return hashslot.Of([]byte(k.Name)) }

// AppendMarkName appends the name of a key's mark, which is in the same slot as the key.
func AppendMarkName(dst []byte, db int, slot uint16, key []byte) []byte {
	dst = append(append(append(dst, '{'), hashslot.Tag(slot)...), '}')
	dst = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(dst, MarkOwner), uint16(db))
	return append(dst, key...)
}

// ParseMarkName returns the key that a hidden key marks, or false if that is not a mark.
func ParseMarkName(name []byte) (Key, bool) {
	_, rest, _ := bytes.Cut(name, []byte{'}'})
	if len(rest) < 10 || binary.BigEndian.Uint64(rest) != MarkOwner {
		return Key{}, false
	}
	return Key{DB: int(binary.BigEndian.Uint16(rest[8:])), Name: string(rest[10:])}, true
}

// TokenName returns the name of the hidden key that holds a writer's last token for a slot.
func TokenName(slot uint16, writer int) []byte {
	return keyspace.AsideKey(hashslot.Tag(slot), TokenOwner, []byte{byte(writer)})
}

// IsTokenName reports whether name is a result of TokenName.
func IsTokenName(name []byte) bool {
	_, rest, _ := bytes.Cut(name, []byte{'}'})
	return len(rest) == 9 && binary.BigEndian.Uint64(rest) == TokenOwner
}

// Kind is the first byte of an encoded mark.
type Kind byte

// The kinds of mark.
const (
	None     Kind = 0
	Held     Kind = 'L' // The key is a lease.
	Attached Kind = 'A' // The key is attached to a lease.
	Summary  Kind = 'S' // The key is a lease of another shard, and has been transferred.
)

// Limits of a lease's TTL, in milliseconds.
const (
	MinTTL = 500
	MaxTTL = 24 * 60 * 60 * 1000
)

// Mark describes a key that is a lease or is attached to one. The zero value means no mark.
type Mark struct {
	Kind  Kind
	Token int64

	TTL      int64 // In milliseconds.
	Deadline int64 // On the shard's lease clock. In a Summary, it is the remaining time.
	Since    int64 // When the lease was last renewed or locked for writing, on the same clock.
	Keys     int64 // The number of attached keys, in a Summary.

	Lease string // The name of an attached key's lease, in the same database and slot.
}

// IsLease reports whether the marked key is a lease.
func (m Mark) IsLease() bool { return m.Kind == Held || m.Kind == Summary }

// Append appends the kind and the token. Then follow either the lease's name, or the other numbers.
// They have eight bytes, so that a renewal needs no memory.
func (m Mark) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, byte(m.Kind)), uint64(m.Token))
	if m.Kind == Attached {
		return append(dst, m.Lease...)
	}
	for _, n := range [...]int64{m.TTL, m.Deadline, m.Since, m.Keys} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(n))
	}
	return dst
}

// ParseMark decodes the output of Append. It returns the zero Mark for anything else.
func ParseMark(b []byte) Mark {
	number := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[1+8*i:])) }
	if len(b) >= 9 && Kind(b[0]) == Attached {
		return Mark{Kind: Attached, Token: number(0), Lease: string(b[9:])}
	}
	if len(b) != 41 {
		return Mark{}
	}
	m := Mark{Kind: Kind(b[0]), Token: number(0), TTL: number(1), Deadline: number(2), Since: number(3), Keys: number(4)}
	if !m.IsLease() || m.TTL < MinTTL || m.TTL > MaxTTL {
		return Mark{}
	}
	return m
}
