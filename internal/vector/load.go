package vector

// This file restores an index's HNSW graph from a saved file, which is faster than linking every
// vector again. The caller first adds the vectors, which are then pending: searches scan them one
// by one. The file may be outdated, so links to vectors that no longer exist must be repaired.
//
// Load validates the whole file before it changes anything, and keeps all vectors pending until
// the graph is repaired, so concurrent searches stay exact. The repair is not left to Work, because
// it needs the links of the missing nodes, which only the file has.

import (
	"errors"
	"io"

	"github.com/zeebo/xxh3"
)

// Load restores the links of the pending vectors that occur in a file written by Save. The other
// vectors stay pending, as do those that lost most of their neighbours. The graph must be empty, so
// call Load before Work. After an error, the index is unchanged. Load may read past the file's end.
func (x *Index) Load(r io.Reader) error {
	return x.withGraph("load", func() error { return x.load(r) })
}

// A loader transfers the nodes of a file into an index.
type loader struct {
	*Index
	saved   []savedNode
	ids     []ID // the member for each saved node, or none
	claimed []ID // members and their duplicates
}

func (x *Index) load(r io.Reader) error {
	if x.graph.size.Load() > 0 {
		return errors.New("the graph is not empty")
	}
	saved, err := x.graph.readFile(r)
	if err != nil {
		return err
	}
	l := loader{Index: x, saved: saved, ids: make([]ID, len(saved))}
	l.claimVectors()
	x.graph.electEntry()
	for _, pass := range []func(ID, savedNode){l.restoreLinks, l.repairLinks} {
		for i, id := range l.ids {
			if x.closed.Load() {
				return ErrClosed
			}
			if id != none {
				pass(id, saved[i])
			}
		}
	}
	for _, id := range l.claimed {
		x.clearPending(id)
	}
	return nil
}

// claimVectors turns the pending vectors that match saved nodes into members and duplicates.
func (l *loader) claimVectors() {
	defer l.unpin(l.pin()) // unclaimed slots must not be reused after they have been hashed
	g := l.graph
	repeated := l.match()
	l.dropIsolated()
	for i, id := range l.ids {
		if id == none || !l.claim(id) {
			l.ids[i] = none
			continue
		}
		g.addMember(id, l.saved[i].hash)
		l.claimed = append(l.claimed, id)
	}
	for _, id := range repeated {
		if original := g.findOriginal(id, xxh3.Hash(g.blob(id))); original != none && l.claim(id) {
			g.addDuplicate(original, id)
			l.claimed = append(l.claimed, id)
		}
	}
}

// match fills l.ids and returns the pending vectors that repeat the hash of an earlier one.
func (l *loader) match() (repeated []ID) {
	byHash := make(map[uint64]ID, l.Pending())
	for id := range l.store.all(pending) {
		hash := xxh3.Hash(l.store.blob(id))
		if _, ok := byHash[hash]; ok {
			repeated = append(repeated, id)
		} else {
			byHash[hash] = id
		}
	}
	for i, n := range l.saved {
		l.ids[i] = none
		if id, ok := byHash[n.hash]; ok {
			l.ids[i] = id
			delete(byHash, n.hash)
		}
	}
	return repeated
}

// dropIsolated leaves nodes that lost most of their neighbours to Work. Repairing them costs as
// much as inserting them, and would turn Load into a rebuild if the file is very old.
func (l *loader) dropIsolated() {
	var isolated []int
	for i, n := range l.saved {
		if 2*len(l.missing(n.layers[0])) > len(n.layers[0]) {
			isolated = append(isolated, i)
		}
	}
	for _, i := range isolated {
		l.ids[i] = none
	}
}

// missing returns the positions that have no member.
func (l *loader) missing(positions []uint32) (lost []uint32) {
	for _, p := range positions {
		if l.ids[p] == none {
			lost = append(lost, p)
		}
	}
	return lost
}

func (l *loader) restoreLinks(id ID, n savedNode) {
	for layer, neighbours := range n.layers {
		for _, p := range neighbours {
			if to := l.ids[p]; to != none {
				l.graph.addLink(id, to, layer)
			}
		}
	}
}

func (l *loader) repairLinks(id ID, n savedNode) {
	for layer, neighbours := range n.layers {
		var candidates []ID
		lost := l.missing(neighbours)
		for _, p := range lost {
			for _, next := range l.saved[p].layers[layer] {
				candidates = append(candidates, l.ids[next])
			}
		}
		if len(lost) > 0 {
			l.graph.repair(id, layer, len(lost), candidates)
		}
	}
	l.graph.ensureInbound(id)
}
