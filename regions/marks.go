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
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// marks say how far the home was behind a write, so that a copy can wait for it.
type marks struct {
	slots map[uint16]stamp.Vector // of the keys that it names
	// Behind one that is about everything, such as FLUSHALL: the totals, and the digest of the functions.
	writes    stamp.Vector
	functions uint64
}

// namedKey is a key of a database.
type namedKey struct {
	db  int
	key []byte
}

// vectorsOf returns those of the slots of keys at this region. Of a key that is lent it is that behind its return.
func vectorsOf(server Server, keys []namedKey) (map[uint16]stamp.Vector, error) {
	u := &fsm.Unit{Reply: newReply()}
	for _, k := range keys {
		u.Ops = append(u.Ops, fsm.AskOfKey(k.db, k.key, vectorQuestion(hashslot.Of(k.key)).Append(nil)))
	}
	for groups := server.Groups(); len(u.Ops) > 0; u.Ops = u.Ops[u.Ran:] {
		if u.Ran = 0; groups == nil {
			return nil, store.ErrLoading
		}
		if err := groups.Do(u); err != nil {
			return nil, err
		}
		if u.Ran == 0 {
			u.Ran = len(u.Ops)
		}
	}
	newest := map[uint16]stamp.Vector{}
	for rest := u.Reply.Buf; len(rest) > 0; rest = rest[resp.Len(rest):] {
		text, err := contentOf(rest[:resp.Len(rest)])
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
	return newest, nil
}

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

// reached reports whether this region is that far, and forgets the slots that are.
func (m *marks) reached(ctx context.Context, server Server) bool {
	var keys []namedKey
	for slot := range m.slots {
		keys = append(keys, namedKey{0, []byte(hashslot.Tag(slot))})
	}
	has, err := vectorsOf(server, keys)
	if maps.DeleteFunc(m.slots, func(slot uint16, v stamp.Vector) bool { return has[slot].Covers(v) }); err != nil || len(m.slots) > 0 {
		return false
	}
	if len(m.writes) == 0 {
		return true
	}
	sum, err := here(server).totals(ctx, 0)
	return err == nil && m.writes.Beyond(sum.Writes) == 0 && sum.Libraries == m.functions
}
