package vector

// This file holds the HNSW graph for approximate nearest-neighbour search: each node is a vector
// that links to nearby ones, and ever sparser upper layers provide shortcuts. One background worker
// changes the graph, while searches read it without a lock.
//
// A node's links in one layer are a fixed array that may have holes. A link keeps its position for
// as long as it exists, so a concurrent search sees every link that is not being changed. In a
// compact array with a length, a link could move behind the reader.

import (
	"math"
	"sync"
	"sync/atomic"
)

// maxLevel is the highest layer.
const maxLevel = 24

// A role is the worker's view of a slot. It lags behind the live flag.
type role uint8

const (
	outside   role = iota // not in the graph
	member                // a regular node, and the only valid target of a new link
	duplicate             // chained to a member with the same vector
	tombstone             // removed, but still traversed
	expiring              // a tombstone that the running sweep will retire
)

// A graph is the HNSW structure over a store. Searches use the first group of fields; the rest
// belongs to the worker.
type graph struct {
	*store
	entry   link
	upper   sync.Map     // ID to []link: M links for each layer above the bottom
	size    atomic.Int64 // members and tombstones
	changes atomic.Uint64

	byHash     map[uint64]ID // members
	tombstones []ID          // waiting for the next sweep
	sweep      sweep
	walk       walk
	pruned     []Hit // scratch space of addOrPrune
	kept       []Hit
}

// heapBytesPerNode estimates a node's average share of byHash and upper.
func heapBytesPerNode(m int) int64 { return int64(32 + (128+4*m)/(m-1)) }

// levelOf maps a hash to a level, each M times as rare as the one below. Using the hash instead of
// a random number makes a build reproducible.
func (g *graph) levelOf(hash uint64) int {
	level, m := 0, uint64(g.M)
	for limit := math.MaxUint64 / m; hash < limit && level < maxLevel; limit /= m {
		level++
	}
	return level
}

// capacity returns the maximum number of links of a node in a layer.
func (g *graph) capacity(layer int) int {
	if layer == 0 {
		return g.bottomLinks
	}
	return g.M
}

// links returns the link array of a node in a layer. A retired node has none in the upper layers.
func (g *graph) links(id ID, layer int) []link {
	if layer == 0 {
		seg, i := g.locate(id)
		return seg.links[i*g.bottomLinks:][:g.bottomLinks]
	}
	if all, ok := g.upper.Load(id); ok {
		return all.([]link)[(layer-1)*g.M:][:g.M]
	}
	return nil
}

// appendNeighbours appends the targets of a node's links.
func (g *graph) appendNeighbours(dst []ID, id ID, layer int) []ID {
	links := g.links(id, layer)
	for i := range links {
		if to := links[i].get(); to != none {
			dst = append(dst, to)
		}
	}
	return dst
}

// measureNeighbours appends the members that a node links to, with their distances from it.
func (g *graph) measureNeighbours(dst []Hit, id ID, layer int) []Hit {
	p, links := g.point(id), g.links(id, layer)
	for i := range links {
		if to := links[i].get(); g.isMember(to) {
			dst = append(dst, g.measure(p, to))
		}
	}
	return dst
}

func (g *graph) isMember(id ID) bool { return id != none && g.node(id).role == member }

func (g *graph) level(id ID) int { return int(g.node(id).level) }

// addMember turns a claimed slot into a member without links.
func (g *graph) addMember(id ID, hash uint64) {
	n, level := g.node(id), g.levelOf(hash)
	n.hash, n.role, n.level = hash, member, uint8(level)
	clear(g.links(id, 0))
	if level > 0 {
		g.upper.Store(id, make([]link, level*g.M))
	}
	g.byHash[hash] = id
	g.mark(linked, id)
	g.size.Add(1)
}

// addLink links one member to another unless it already does. It returns false if there is no hole.
func (g *graph) addLink(from, to ID, layer int) bool {
	links, hole := g.links(from, layer), -1
	for i := len(links) - 1; i >= 0; i-- {
		switch links[i].get() {
		case to:
			return true
		case none:
			hole = i
		}
	}
	if hole >= 0 {
		g.setLink(&links[hole], to, layer)
	}
	return hole >= 0
}

// setLink changes a link of a member and maintains the inbound counts.
func (g *graph) setLink(l *link, to ID, layer int) {
	if layer == 0 {
		if old := l.get(); old != none {
			g.node(old).inbound--
		}
		if to != none {
			g.node(to).inbound++
		}
	}
	l.set(to)
}

// ensureEntry replaces an entry point that is not a member with the highest member, if any.
func (g *graph) ensureEntry() {
	if entry := g.entry.get(); entry != none && !g.isMember(entry) {
		g.electEntry()
	}
}

func (g *graph) electEntry() {
	best := none
	for id := range g.all(linked) {
		if g.isMember(id) && (best == none || g.level(id) > g.level(best)) {
			best = id
		}
	}
	g.entry.set(best)
}
