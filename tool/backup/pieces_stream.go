package backup

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// A restore rebuilds a value that is too large for one RESTORE with ordinary commands, in batches
// called pieces (pieces.go). This file does that for a stream, including the pending entries of its
// consumer groups: those that were delivered but not acknowledged.
//
// XCLAIM makes only existing entries pending. A pending entry that was trimmed or deleted is
// therefore added as a placeholder, claimed, and removed again.

// stream builds a stream with its consumer groups and its deduplication state.
func (p *piecing) stream(s *keyspace.Stream) {
	key, gone := string(p.key), placeholders(s)
	if s.Producers() != nil { // No other command can set this state.
		v := producersOnly(s.Producers())
		p.command("RESTORE", key, "0", string(rdb.AppendWholeDump(nil, &v)), "REPLACE")
		p.flush()
	}
	top := p.streamEntries(s, gone)
	// XSETID refuses counters below the content, and a server may limit ENTRIESREAD to them.
	top = slices.MaxFunc([]keyspace.StreamID{top, s.LastID(), s.MaxDeletedID()}, keyspace.StreamID.Compare)
	setCounters := func(added int64) {
		p.command("XSETID", key, idText(top), "ENTRIESADDED", strconv.FormatInt(added, 10), "MAXDELETEDID", idText(s.MaxDeletedID()))
	}
	setCounters(max(s.Added(), p.sent))
	p.streamGroups(s)
	p.flush()
	p.removePlaceholders(s, gone)
	setCounters(max(s.Added(), int64(s.Len())))
	p.command("XSETID", key, idText(s.LastID()))
}

// producersOnly returns an empty, read-only stream that shares the given deduplication state.
func producersOnly(producers *keyspace.StreamProducers) keyspace.Value {
	v := keyspace.NewStreamValue(new(keyspace.Stream))
	*v.Stream().ModifyProducers() = *producers
	return v
}

// placeholders returns, in order, the IDs that are pending but have no entry. An empty stream gets
// at least one, so that XADD creates the key.
func placeholders(s *keyspace.Stream) (ids []keyspace.StreamID) {
	if s.Len() == 0 {
		ids = append(ids, keyspace.StreamID{Seq: 1})
	}
	for _, g := range s.Groups() {
		g.Each(keyspace.StreamID{Seq: 1}, keyspace.MaxStreamID, nil, func(id keyspace.StreamID, _ *keyspace.StreamPending) bool {
			if !s.Has(id) {
				ids = append(ids, id)
			}
			return true
		})
	}
	slices.SortFunc(ids, keyspace.StreamID.Compare)
	return slices.Compact(ids)
}

// streamEntries adds the entries and the placeholders, and returns the last ID.
func (p *piecing) streamEntries(s *keyspace.Stream, gone []keyspace.StreamID) (top keyspace.StreamID) {
	placeholdersUpTo := func(id keyspace.StreamID) {
		for ; len(gone) > 0 && !id.Less(gone[0]) && p.err == nil; gone = gone[1:] {
			top = gone[0]
			p.add(1, "XADD", []byte(idText(top)), []byte("x"), []byte("x"))
		}
	}
	p.length = "XLEN"
	s.Walk(keyspace.StreamID{}, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		placeholdersUpTo(e.ID)
		top = e.ID
		args := [][]byte{[]byte(idText(e.ID))}
		e.Each(func(field, value []byte) { args = append(args, bytes.Clone(field), bytes.Clone(value)) })
		return p.add(1, "XADD", args...)
	})
	placeholdersUpTo(keyspace.MaxStreamID)
	p.flush()
	p.length = ""
	return top
}

// streamGroups creates the consumer groups with their consumers and pending entries.
func (p *piecing) streamGroups(s *keyspace.Stream) {
	k := string(p.key)
	for _, g := range s.Groups() {
		p.flush()
		p.command("XGROUP", "DESTROY", k, g.Name())
		p.command("XGROUP", "CREATE", k, g.Name(), idText(g.LastID), "ENTRIESREAD", strconv.FormatInt(g.Read, 10))
		p.flush() // Both are in one transaction, so that it can be repeated.
		for _, c := range g.Consumers() {
			p.command("XGROUP", "CREATECONSUMER", k, g.Name(), c.Name())
		}
		g.Each(keyspace.StreamID{}, keyspace.MaxStreamID, nil, func(id keyspace.StreamID, e *keyspace.StreamPending) bool {
			p.command("XCLAIM", k, g.Name(), g.Owner(e).Name(), "0", idText(id), "TIME", strconv.FormatInt(e.Time, 10),
				"RETRYCOUNT", strconv.FormatInt(e.Count, 10), "FORCE", "JUSTID")
			return p.err == nil
		})
	}
}

// removePlaceholders prefers XTRIM, because XDEL raises the maximal deleted ID, which XSETID cannot
// set back to zero.
func (p *piecing) removePlaceholders(s *keyspace.Stream, gone []keyspace.StreamID) {
	leading := len(gone)
	s.Walk(keyspace.StreamID{}, keyspace.MaxStreamID, false, func(first *keyspace.StreamEntry) bool {
		leading, _ = slices.BinarySearchFunc(gone, first.ID, keyspace.StreamID.Compare)
		return false
	})
	for _, id := range gone[leading:] {
		p.command("XDEL", string(p.key), idText(id))
	}
	if leading > 0 {
		p.command("XTRIM", string(p.key), "MAXLEN", strconv.Itoa(s.Len()))
	}
}

func idText(id keyspace.StreamID) string { return fmt.Sprintf("%d-%d", id.MS, id.Seq) }
