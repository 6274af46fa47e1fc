package cells

import (
	"encoding/binary"

	"github.com/quorate/quorate/fsm/keyspace"
)

// In an active-active database, regions merge concurrent writes to a key by dividing its value into
// named elements, each of which is a conflict-free replicated data type (CRDT).
//
// This file names the CRDT elements of a stream. There is one for each entry, one for each consumer
// group, and an unnamed one that lets an empty stream exist. Only entries have values.

const (
	entryCell, groupCell = 'e', 'g'

	// IDBytes is the length of an ID as AppendID writes it.
	IDBytes = 16
)

// AppendID appends a stream ID in an encoding that preserves its sort order.
func AppendID(dst []byte, id keyspace.StreamID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.MS), id.Seq)
}

// ReadID reads what AppendID has written.
func ReadID(b []byte) keyspace.StreamID {
	return keyspace.StreamID{MS: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[IDBytes/2:])}
}

// EntryName returns the element name for a stream entry.
func EntryName(id keyspace.StreamID) []byte {
	return AppendID(append(make([]byte, 0, 1+IDBytes), entryCell), id)
}

// GroupName returns the element name for a consumer group.
func GroupName(group []byte) []byte { return append([]byte{groupCell}, group...) }

// EntryOf is the inverse of EntryName. It returns false for other names.
func EntryOf(name []byte) (id keyspace.StreamID, is bool) {
	if len(name) != 1+IDBytes || name[0] != entryCell {
		return id, false
	}
	id = ReadID(name[1:])
	return id, !id.IsZero()
}

// GroupOf is the inverse of GroupName. It returns false for other names.
func GroupOf(name []byte) (group []byte, is bool) {
	if len(name) == 0 || name[0] != groupCell {
		return nil, false
	}
	return name[1:], true
}

func isStreamCellName(name []byte) bool {
	_, entry := EntryOf(name)
	_, group := GroupOf(name)
	return entry || group || len(name) == 0
}
