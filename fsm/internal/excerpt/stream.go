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

// streamPart plans the excerpt of a stream. It collects only IDs, because the memory for the copy is
// reserved later, according to the plan.
type streamPart struct {
	from      *keyspace.Stream
	isCapture bool
	ids       idSet
	groups    map[string]*groupPart
}

// groupPart plans the excerpt of a consumer group.
type groupPart struct {
	from       *keyspace.StreamGroup
	readers    []*keyspace.StreamConsumer
	pending    idSet
	allPending bool
}

func ofStream(s *keyspace.Stream, extents []call.Extent, isCapture bool) *Plan {
	p := &streamPart{from: s, isCapture: isCapture, groups: map[string]*groupPart{}}
	if s.Len() > 0 {
		p.ids.add(s.TopID())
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
			p.addGroup(g, fresh[g.Name()]).addReader(&x, all[g.Name()])
		}
	}
	for _, g := range p.groups {
		p.ids = append(p.ids, g.pending.sorted()...)
	}
	count := len(p.ids.sorted())
	return &Plan{count, max(s.Len()-count, 0), p.build}
}

// An idSet collects IDs. Many extents may reach the same ones, so it removes duplicates before it grows.
type idSet []keyspace.StreamID

func (s *idSet) add(id keyspace.StreamID) {
	if len(*s) == cap(*s) {
		distinct := s.sorted()
		*s = slices.Grow(distinct, len(distinct))
	}
	*s = append(*s, id)
}

// sorted removes the duplicates, and returns the IDs in order.
func (s *idSet) sorted() []keyspace.StreamID {
	slices.SortFunc(*s, func(a, b keyspace.StreamID) int { return cmp.Or(cmp.Compare(a.MS, b.MS), cmp.Compare(a.Seq, b.Seq)) })
	*s = slices.Compact(*s)
	return *s
}

// addAfter adds the entry with an ID, and count entries after it.
func (p *streamPart) addAfter(id keyspace.StreamID, count int64) {
	if p.isCapture && id.Seq != 0 && id != keyspace.MaxStreamID && !p.from.Has(id) {
		p.addAfter(keyspace.StreamID{}, count) // The reader may have to start again.
	}
	p.from.Walk(id, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		p.ids.add(e.ID)
		count--
		return count >= 0
	})
}

// addGroup adds a group with count unread entries, unless it was added before.
func (p *streamPart) addGroup(from *keyspace.StreamGroup, count int64) *groupPart {
	g := p.groups[from.Name()]
	if g != nil {
		return g
	}
	g = &groupPart{from: from}
	p.groups[from.Name()] = g
	p.addAfter(from.LastID, count)
	converge.EachUnread(p.from, from, func(id keyspace.StreamID) bool {
		g.pending.add(id)
		count--
		return count > 0
	})
	return g
}

// addReader adds the consumer of an extent, and the pending entries that it can get.
func (g *groupPart) addReader(x *call.Extent, count int64) {
	if x.Claims && !g.allPending {
		g.allPending = true
		g.from.Each(keyspace.StreamID{}, keyspace.MaxStreamID, nil, func(id keyspace.StreamID, _ *keyspace.StreamPending) bool {
			g.pending.add(id)
			return true
		})
	}
	if c := g.from.Consumer(x.Consumer); c != nil {
		g.readers = append(g.readers, c)
		c.Each(x.After, func(id keyspace.StreamID) bool {
			g.pending.add(id)
			count--
			return count >= 0
		})
	}
}

// copyTo adds the group to a stream.
func (g *groupPart) copyTo(s *keyspace.Stream) {
	to := s.CreateGroup([]byte(g.from.Name()), g.from.LastID, g.from.Read)
	copies := map[*keyspace.StreamConsumer]*keyspace.StreamConsumer{} // A lookup by name copies the name.
	copyOf := func(c *keyspace.StreamConsumer) *keyspace.StreamConsumer {
		if copies[c] == nil {
			copies[c] = to.CreateConsumer([]byte(c.Name()), c.Seen)
		}
		return copies[c]
	}
	for _, c := range g.readers {
		copyOf(c)
	}
	for _, id := range g.pending {
		pending := g.from.Find(id)
		copied := to.Assign(id, copyOf(g.from.Owner(pending)))
		copied.Time, copied.Count = pending.Time, pending.Count
	}
}

func (p *streamPart) build() keyspace.Value {
	to := &keyspace.Stream{}
	for _, g := range p.groups { // The stream keeps its groups sorted.
		g.copyTo(to)
	}
	var pairs [][]byte
	for ids := p.ids.sorted(); len(ids) > 0; {
		// Each walk copies a run of consecutive entries. A pending entry may have been deleted.
		n := 0
		p.from.Walk(ids[0], keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
			if n == len(ids) || e.ID != ids[n] {
				return false
			}
			pairs = pairs[:0]
			e.Each(func(field, value []byte) { pairs = append(pairs, bytes.Clone(field), bytes.Clone(value)) })
			to.Add(e.ID, pairs, &limits)
			n++
			return true
		})
		ids = ids[max(n, 1):]
	}
	to.SetLastID(p.from.LastID())
	to.SetAdded(p.from.Added())
	to.SetMaxDeletedID(p.from.MaxDeletedID())
	return keyspace.NewStreamValue(to)
}
