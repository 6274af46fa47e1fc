package cells

import (
	"encoding/binary"

	"github.com/quorate/quorate/fsm/keyspace"
)

// A stream has a cell for each entry, one for each consumer group, and one without a name, which says that it exists: it may be empty. Only entries have values.

const (
	entryCell, groupCell = 'e', 'g'

	// IDBytes is the length of an ID as AppendID writes it.
	IDBytes = 16
)

// AppendID appends an ID so that its bytes have its order.
func AppendID(dst []byte, id keyspace.StreamID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.MS), id.Seq)
}

// ReadID reads what AppendID has written.
func ReadID(b []byte) keyspace.StreamID {
	return keyspace.StreamID{MS: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[IDBytes/2:])}
}

// EntryName returns the name of an entry's cell.
func EntryName(id keyspace.StreamID) []byte {
	return AppendID(append(make([]byte, 0, 1+IDBytes), entryCell), id)
}

// GroupName returns the name of a group's cell.
func GroupName(group []byte) []byte { return append([]byte{groupCell}, group...) }

// EntryOf returns the entry that a cell of a stream is; false: it is none.
func EntryOf(name []byte) (id keyspace.StreamID, is bool) {
	if len(name) != 1+IDBytes || name[0] != entryCell {
		return id, false
	}
	id = ReadID(name[1:])
	return id, !id.IsZero()
}

// GroupOf returns the group that a cell of a stream is; false: it is none.
func GroupOf(name []byte) (group []byte, is bool) {
	if len(name) == 0 || name[0] != groupCell {
		return nil, false
	}
	return name[1:], true
}

func isOfStream(name []byte) bool {
	_, entry := EntryOf(name)
	_, group := GroupOf(name)
	return entry || group || len(name) == 0
}
