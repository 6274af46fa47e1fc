package excerpt

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file keeps a cross-shard XREAD or XREADGROUP from transferring a whole stream to the shard
// that runs it. It builds an excerpt: a smaller stream that gives the same replies, because it has
// all entries, consumer groups and pending entries that the commands can reach. Each call.Extent
// describes one read. isCapture means that the server fills the stream with changes to keys
// (CHANGES CREATE).

// streamPart collects the excerpt of a stream. It copies groups at once, and entries in build.
type streamPart struct {
	from, to  *keyspace.Stream
	isCapture bool
	ids       []keyspace.StreamID
}

func ofStream(s *keyspace.Stream, extents []call.Extent, isCapture bool) *Plan {
	p := &streamPart{from: s, to: &keyspace.Stream{}, isCapture: isCapture}
	if s.Len() > 0 {
		p.ids = append(p.ids, s.TopID())
	}
	// The readers of a group affect each other, so each may get as far as all of them together.
	all, fresh := map[string]int64{}, map[string]int64{}
	for _, x := range extents {
		if x.Grouped {
			if all[string(x.Group)] += x.Count; x.After == keyspace.MaxStreamID {
				fresh[string(x.Group)] += x.Count
			}
		}
	}
	for _, x := range extents {
		if !x.Grouped {
			p.addAfter(x.After, x.Count)
		} else if g := s.Group(x.Group); g != nil {
			p.addGroup(g, fresh[g.Name()])
			p.addReader(g, &x, all[g.Name()])
		}
	}
	slices.SortFunc(p.ids, func(a, b keyspace.StreamID) int { return cmp.Or(cmp.Compare(a.MS, b.MS), cmp.Compare(a.Seq, b.Seq)) })
	p.ids = slices.Compact(p.ids)
	return &Plan{len(p.ids), max(s.Len()-len(p.ids), 0), p.build}
}

// addAfter adds the entry with an ID, and count entries after it.
func (p *streamPart) addAfter(id keyspace.StreamID, count int64) {
	if p.isCapture && id.Seq != 0 && id != keyspace.MaxStreamID && !p.from.Has(id) {
		p.addAfter(keyspace.StreamID{}, count) // The reader may have to start again.
	}
	p.from.Walk(id, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		p.ids = append(p.ids, e.ID)
		count--
		return count >= 0
	})
}

// addGroup adds a group with count unread entries, unless it was added before.
func (p *streamPart) addGroup(g *keyspace.StreamGroup, count int64) {
	if p.to.Group([]byte(g.Name())) != nil {
		return
	}
	p.to.CreateGroup([]byte(g.Name()), g.LastID, g.Read)
	p.addAfter(g.LastID, count)
	converge.EachUnread(p.from, g, func(id keyspace.StreamID) bool {
		p.addPending(g, id)
		count--
		return count > 0
	})
}

// addReader adds the consumer of an extent, and the pending entries that it can get.
func (p *streamPart) addReader(g *keyspace.StreamGroup, x *call.Extent, count int64) {
	if x.Claims {
		g.Each(keyspace.StreamID{}, keyspace.MaxStreamID, nil, func(id keyspace.StreamID, _ *keyspace.StreamPending) bool {
			p.addPending(g, id)
			return true
		})
	}
	if c := g.Consumer(x.Consumer); c != nil {
		p.to.ModifyGroup(x.Group).CreateConsumer(x.Consumer, c.Seen)
		c.Each(x.After, func(id keyspace.StreamID) bool {
			p.addPending(g, id)
			count--
			return count >= 0
		})
	}
}

func (p *streamPart) addPending(g *keyspace.StreamGroup, id keyspace.StreamID) {
	pending, to := g.Find(id), p.to.ModifyGroup([]byte(g.Name()))
	owner := []byte(g.Owner(pending).Name())
	to.CreateConsumer(owner, 0) // It may exist already.
	copied := to.Assign(id, to.ModifyConsumer(owner))
	copied.Time, copied.Count = pending.Time, pending.Count
	p.ids = append(p.ids, id)
}

func (p *streamPart) build() keyspace.Value {
	var pairs [][]byte
	for ids := p.ids; len(ids) > 0; {
		// Each walk copies a run of consecutive entries. A pending entry may have been deleted.
		n := 0
		p.from.Walk(ids[0], keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
			if n == len(ids) || e.ID != ids[n] {
				return false
			}
			pairs = pairs[:0]
			e.Each(func(field, value []byte) { pairs = append(pairs, bytes.Clone(field), bytes.Clone(value)) })
			p.to.Add(e.ID, pairs, &limits)
			n++
			return true
		})
		ids = ids[max(n, 1):]
	}
	p.to.SetLastID(p.from.LastID())
	p.to.SetAdded(p.from.Added())
	p.to.SetMaxDeletedID(p.from.MaxDeletedID())
	return keyspace.NewStreamValue(p.to)
}
