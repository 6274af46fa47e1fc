package regions

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// A region forwards the writes that it may not execute to the region that may, and receives their
// changes later through replication. Each hash slot has a version vector, which records the writes
// that the slot has applied. Comparing vectors therefore shows whether a write has arrived.

// marks are replication watermarks: the position of the executing region after a forwarded write or
// WATCH. The forwarding region waits until it has reached them, so that clients read their own
// writes.
type marks struct {
	slots map[uint16]stamp.Vector // The version vectors of the affected slots.
	// These are set after a change to the function libraries, which belong to no slot: the sum of
	// all slots' vectors, and the digest of the libraries. A region has reached them once all its
	// shards have that digest, and it has at least as many writes.
	writes    stamp.Vector
	functions uint64
}

func (m *marks) hasFunctions() bool { return len(m.writes) > 0 }

func (m *marks) empty() bool { return len(m.slots) == 0 && !m.hasFunctions() }

func (m *marks) clone() marks { return marks{maps.Clone(m.slots), m.writes, m.functions} }

func (m *marks) slotSet() (all pieces.Slots) {
	for slot := range m.slots {
		all.Add(slot)
	}
	return all
}

// namedKey is a key with its database number.
type namedKey struct {
	db  int
	key []byte
}

// vectorsOf returns the local version vectors of the keys' slots. If a cross-shard transaction has
// locked a key, the vector is read after the write-back.
func vectorsOf(server Server, keys []namedKey) (map[uint16]stamp.Vector, error) {
	u := &fsm.Unit{Reply: newReply()}
	for _, k := range keys {
		u.Ops = append(u.Ops, fsm.AskOfKey(k.db, k.key, vectorQuestion(hashslot.Of(k.key)).Append(nil)))
	}
	newest := map[uint16]stamp.Vector{}
	for groups := server.Groups(); len(u.Ops) > 0; u = u.Part(u.Ops[len(u.Attempted()):]...) {
		if groups == nil {
			return nil, store.ErrLoading
		}
		if err := groups.Do(u); err != nil {
			return nil, err
		}
		for _, reply := range u.Replies(0) {
			text, err := contentOf(reply)
			if err != nil {
				return nil, err
			}
			a, err := pieces.ParseAnswer(text)
			if err != nil || len(a.Copies) != 1 {
				return nil, errors.Join(err, errOtherView)
			}
			c := a.Copies[0]
			newest[c.Slot] = newest[c.Slot].Join(c.Vector)
		}
	}
	return newest, nil
}

// append encodes the marks for another region or node:
//
//	vector writes, uvarint functions, uvarint slot count; for each slot: uvarint slot, vector
func (m *marks) append(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(pieces.AppendVector(dst, m.writes), m.functions), uint64(len(m.slots)))
	for slot, v := range m.slots {
		dst = pieces.AppendVector(binary.AppendUvarint(dst, uint64(slot)), v)
	}
	return dst
}

func readMarks(r *wire.Reader) marks {
	m := marks{writes: pieces.ReadVector(r, nil), functions: r.Number(), slots: map[uint16]stamp.Vector{}}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		slot := uint16(r.Number() % hashslot.Count)
		m.slots[slot] = pieces.ReadVector(r, nil)
	}
	return m
}

// reached deletes the marks that this region has reached, and reports whether none remain.
func (m *marks) reached(ctx context.Context, server Server) bool {
	has, err := m.localVectors(ctx, server)
	maps.DeleteFunc(m.slots, func(slot uint16, v stamp.Vector) bool { return has[slot].Covers(v) })
	if err == nil && m.hasFunctions() {
		sum, err := askLocal(server).totals(ctx, 0)
		if err == nil && sum.Libraries == m.functions && !sum.librariesDiffer && m.writes.Beyond(sum.Writes) == 0 {
			m.writes, m.functions = nil, 0
		}
	}
	return m.empty()
}

// localVectors returns this region's vectors of the marked slots. After an error it has only some.
func (m *marks) localVectors(ctx context.Context, server Server) (map[uint16]stamp.Vector, error) {
	if len(m.slots) <= slotsAtOnce {
		var keys []namedKey
		for slot := range m.slots {
			keys = append(keys, namedKey{0, []byte(hashslot.Tag(slot))})
		}
		return vectorsOf(server, keys)
	}
	has := map[uint16]stamp.Vector{}
	return has, askLocal(server).all(ctx, m.slotSet(), asking(pieces.Vectors, 0), func(a *pieces.Answer, _ pieces.Slots) error {
		for _, c := range a.Copies {
			has[c.Slot] = c.Vector
		}
		return nil
	})
}
