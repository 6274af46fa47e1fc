package store

import (
	"maps"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/vector/vectorset"
)

// A vector set (VADD, VSIM) is searched through an HNSW graph, which links each vector to its
// neighbors. The graph is not replicated and is slow to build, so each node caches it in a file. A
// signature is a fingerprint of a set's vectors, which also shows how much two sets overlap.

// setFiles keeps the graphs of vector sets across restarts. A file is named by the signature of its
// set, and a new graph starts from the most similar one. So a set also keeps most of its links when
// it is copied, or moves between the shards of a node. It is safe for concurrent use.
type setFiles struct {
	files graphFiles

	mu     sync.Mutex           // It is not held while a graph is read or written.
	graphs map[uint64]graph     // By ID, without the index.
	used   map[string]time.Time // When a graph last used each file. Zero if it has been superseded.
}

const (
	setGraphDir = "vector-sets"
	graphSuffix = ".hnsw"
	// unusedFileLife is how long a file is kept after the last graph that used it is gone. Its set
	// may be absent only while it is being transferred.
	unusedFileLife = time.Minute
)

func openSetFiles(files graphFiles) *setFiles {
	f := &setFiles{files: files, graphs: map[uint64]graph{}, used: map[string]time.Time{}}
	entries, _ := os.ReadDir(files.dir) // It exists only once a graph has been saved.
	for _, e := range entries {
		if strings.Contains(e.Name(), graphSuffix) { // This includes files that a crash left unfinished.
			f.used[e.Name()] = time.Now()
		}
	}
	return f
}

// mostSimilar returns the name of a file, or "" if none has any vectors in common.
func (f *setFiles) mostSimilar(s vectorset.Signature) (best string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	most := 0
	for name := range f.used {
		if n := s.Overlap(vectorset.Signature(strings.TrimSuffix(name, graphSuffix))); n > most {
			best, most = name, n
		}
	}
	return best
}

// update calls change with the state of a graph, and records which file the graph then uses.
func (f *setFiles) update(set vectorset.Graph, change func(*graph)) {
	f.mu.Lock()
	g, known := f.graphs[set.ID]
	f.mu.Unlock()
	if !known {
		g.file = f.mostSimilar(set.Signature())
	}
	previous := g.file
	g.Index, g.kind, g.name = set.Index, "type", "vectorset"
	change(&g)
	g.Index = nil

	f.mu.Lock()
	defer f.mu.Unlock()
	if f.graphs[set.ID] = g; previous != "" {
		f.used[previous] = time.Time{}
	}
	if g.file != "" {
		f.used[g.file] = time.Now()
	}
}

func (f *setFiles) load(set vectorset.Graph) { f.update(set, f.files.load) }

// saveAll saves the graphs that are due, and deletes the files that they no longer use.
func (f *setFiles) saveAll(closing bool) {
	f.mu.Lock()
	gone := maps.Clone(f.graphs)
	f.mu.Unlock()
	vectorset.EachGraph(func(set vectorset.Graph) {
		delete(gone, set.ID)
		f.update(set, func(g *graph) { f.save(set, g, closing) })
	})
	f.mu.Lock()
	for id := range gone {
		delete(f.graphs, id)
	}
	f.mu.Unlock()
	f.prune(time.Time{}) // Only the superseded files.
}

// save writes a graph, if that is due, under the current signature of its set. If that fails, the
// graph keeps its previous file.
func (f *setFiles) save(set vectorset.Graph, g *graph, closing bool) {
	if !g.saveDue(closing) {
		return
	}
	file, saved := g.file, g.saved
	g.file = string(set.Signature()) + graphSuffix
	if f.files.save(g, closing); g.saved == saved {
		g.file = file
	}
}

// prune deletes the files that no graph has used after a time.
func (f *setFiles) prune(after time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.graphs {
		if g.file != "" {
			f.used[g.file] = time.Now()
		}
	}
	for name, used := range f.used {
		if !used.After(after) {
			f.files.remove(name)
			delete(f.used, name)
		}
	}
}
