package vector

// This file handles repeated vectors in the HNSW graph for nearest-neighbour search. A member is a
// regular node of that graph, and a tombstone is a removed one that searches still traverse. The
// beam is a search's bounded list of its best candidates.
//
// Identical vectors share one member, to which the others are chained. As separate members they
// would fill each other's links and the beam of every search that comes near them.

import "bytes"

// findOriginal returns the member that has the same vector as id, or none.
func (g *graph) findOriginal(id ID, hash uint64) ID {
	if original, ok := g.byHash[hash]; ok && bytes.Equal(g.blob(original), g.blob(id)) {
		return original
	}
	return none
}

func (g *graph) addDuplicate(original, id ID) {
	g.node(id).role = duplicate
	g.chain(id, g.node(original).nextDuplicate.get())
	g.chain(original, id)
}

// removeDuplicate leaves the node's own link intact, for searches that are paused on it.
func (g *graph) removeDuplicate(id ID) {
	n := g.node(id)
	g.chain(n.prevDuplicate, n.nextDuplicate.get())
}

// promoteDuplicate makes the first duplicate of a new tombstone a member, with the rest of the
// chain. The tombstone keeps its link to that member, which cannot be swept earlier than itself.
func (g *graph) promoteDuplicate(id ID) {
	n := g.node(id)
	if successor := n.nextDuplicate.get(); successor != none {
		g.insertMember(successor, n.hash)
	}
}

func (g *graph) chain(prev, next ID) {
	g.node(prev).nextDuplicate.set(next)
	if next != none {
		g.node(next).prevDuplicate = prev
	}
}
