package vectorset

// This file keeps the HNSW index of a vector set (VADD, VSIM) up to date. The set's content is an
// immutable tree. A write only makes its new tree the target, and a background worker applies the
// difference to the index.
//
// The worker moves the index to a new version in three phases: it adds the new vectors, publishes
// the version, and removes the old vectors. So the index always has every vector of the published
// version, and a search can find out which were removed while it ran. A lock would be simpler, but
// one slow search would then block the worker, and every other search behind it.

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/vector"
)

const (
	nodeBytes, bytesPerM = 144, 9 // The graph's memory for an element: fixed, and for its links.
	changesPerStep       = 512    // They take less time than linking one vector.
)

// A version is a tree whose vectors were all in the index when it was published.
type version struct {
	root    *tree
	next    atomic.Pointer[version]
	removed []string // The elements whose vectors the next version lacks. Read it only if that is set.
}

type graph struct {
	id        uint64
	params    vector.Params
	index     *vector.Index
	target    atomic.Pointer[tree]
	published atomic.Pointer[version]
	abandoned *atomic.Bool // Allocated separately, so that the cleanup does not retain the graph.

	mu        sync.Mutex
	owner     uint64 // The ID of the set that the graph follows.
	key       Key
	peakLen   int
	scheduled bool // The graph is in the queue or with a worker.

	namesMu sync.RWMutex
	names   []string // By vector ID.

	// workMu guards the rest, and the index's methods for workers.
	workMu        sync.Mutex
	linking       bool // The first version is complete, and has been offered to the worker's load function.
	ids           map[string]vector.ID
	upcoming      *tree // The version that changes leads to.
	changes       diff
	obsolete      []vector.ID
	lowestBacklog int
}

func newGraph(s *Set) *graph {
	p := s.space.Params
	p.Graph, p.Shared = true, true
	g := &graph{
		id: lastID.Add(1), params: p, index: vector.New(p), abandoned: new(atomic.Bool), owner: s.id,
		ids: map[string]vector.ID{}, lowestBacklog: math.MaxInt,
	}
	g.published.Store(new(version))
	return g
}

func (g *graph) backlog() int { return g.index.Pending() + max(g.target.Load().len()-g.index.Len(), 0) }

// step does a short piece of work, and returns false if there was none.
func (g *graph) step() bool {
	changes := 0
	for changes < changesPerStep && g.advance() {
		changes++
	}
	return g.linking && g.index.Work() || changes > 0
}

// advance moves the index toward the target, and returns false if it is there.
func (g *graph) advance() bool {
	switch current, target := g.published.Load(), g.target.Load(); {
	case !g.changes.done():
		removed, added := g.changes.step()
		if removed != nil {
			current.removed = append(current.removed, removed.Name)
			g.obsolete = append(g.obsolete, g.ids[removed.Name])
			delete(g.ids, removed.Name)
		}
		if added != nil {
			id := g.index.Add(added.Point.Blob())
			g.ids[added.Name] = id
			g.setName(id, added.Name)
		}
	case g.upcoming != current.root:
		next := &version{root: g.upcoming}
		current.next.Store(next)
		g.published.Store(next)
	case len(g.obsolete) > 0:
		g.index.Remove(g.obsolete[0])
		g.setName(g.obsolete[0], "")
		g.obsolete = g.obsolete[1:]
	case target != current.root:
		g.upcoming, g.changes = target, newDiff(current.root, target)
	default:
		g.changes, g.obsolete = diff{}, nil // The cursors' arrays still refer to the old tree.
		return false
	}
	return true
}

func (g *graph) setName(id vector.ID, name string) {
	g.namesMu.Lock()
	defer g.namesMu.Unlock()
	if int(id) == len(g.names) {
		g.names = append(g.names, "")
	}
	g.names[id] = name
}

// name may be wrong for an ID that is being added or removed.
func (g *graph) name(id vector.ID) string {
	g.namesMu.RLock()
	defer g.namesMu.RUnlock()
	if int(id) >= len(g.names) {
		return ""
	}
	return g.names[id]
}
