package store

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/fsutil"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/vector"
)

// graphFiles keeps HNSW graphs, the nearest-neighbor indexes of vector search, across restarts.
// Rebuilding one is slow, because each vector must be linked to its neighbors. The files are a
// local cache: one that is missing, outdated or damaged only leaves more vectors to be linked
// again. In snapshots, graphs would make replicas differ, and would be rewritten whether or not
// they had changed.
type graphFiles struct {
	dir  string // If it is empty, nothing is saved.
	disk *Disk  // May be nil.
	log  hclog.Logger

	kept   []string // The names in the last call of keepOnly.
	pruned bool     // keepOnly has run.
}

const (
	graphDir      = "graphs"
	saveInterval  = 10 * time.Second
	smallestSaved = 1000 // Fewer vectors are linked within a second.
)

func (f *graphFiles) load(g *graph) {
	if g.nextSave = time.Now().Add(knob.SaveGraphs.Time(saveInterval)); f.dir == "" || g.file == "" {
		return
	}
	file, err := os.Open(filepath.Join(f.dir, g.file))
	if err == nil {
		err = errors.Join(g.loadIfFits(file), file.Close())
	}
	switch {
	case err == nil:
		g.saved = g.Changes()
		f.log.Info("loaded vector graph", g.kind, g.name, "vectors", g.Len(), "pending", g.Pending())
	case !errors.Is(err, os.ErrNotExist) && !errors.Is(err, vector.ErrClosed):
		f.log.Warn("cannot load vector graph, so it is being rebuilt", g.kind, g.name, "error", err)
	}
}

// loadIfFits loads the graph if enough memory is free. Load holds the file's content in memory,
// because it checks all of it before it uses any.
func (g *graph) loadIfFits(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	need := 3 * info.Size() // Load needs more than the size, because its buffers grow.
	if !headroom.Take(need) {
		return errors.New("too little memory is free")
	}
	defer headroom.Give(need)
	return g.Load(file)
}

// saveDue reports whether a graph should be saved. Unless the replica is closing, at least 1% must
// have changed, and saving takes at most 5% of the time.
func (g *graph) saveDue(closing bool) bool {
	unsaved := g.Changes() - g.saved
	return g.Len() >= knob.SavedVectors.Of(smallestSaved) && unsaved > 0 &&
		(closing || unsaved >= uint64(g.Len()/100) && !time.Now().Before(g.nextSave))
}

// save writes a graph if that is due.
func (f *graphFiles) save(g *graph, closing bool) {
	changes, start := g.Changes(), time.Now()
	if f.dir == "" || g.file == "" || !g.saveDue(closing) {
		return
	}
	if err := f.write(g); err == nil {
		g.saved = changes
	} else if !errors.Is(err, vector.ErrClosed) {
		f.log.Warn("cannot save vector graph", g.kind, g.name, "error", err)
	}
	g.nextSave = time.Now().Add(max(knob.SaveGraphs.Time(saveInterval), 20*time.Since(start)))
}

func (f *graphFiles) write(g *graph) error {
	// MemUsage is only an estimate of the file's size: the file omits the vectors, but includes
	// deleted nodes.
	if f.disk != nil && (f.disk.Full() || f.disk.Free()-f.disk.minFree.Load() < g.MemUsage()) {
		return errors.New("too little disk space is left")
	}
	if err := os.Mkdir(f.dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	file, err := fsutil.Create(filepath.Join(f.dir, g.file), fsutil.Options{Durability: fsutil.SyncContent})
	if err != nil {
		return err
	}
	if err := g.Save(file); err != nil {
		return errors.Join(err, file.Abort())
	}
	return file.Commit()
}

// keepOnly deletes the files of dropped indexes, and those that a crash has left unfinished.
func (f *graphFiles) keepOnly(names []string) {
	if f.dir == "" || f.pruned && slices.Equal(names, f.kept) {
		return
	}
	f.kept, f.pruned = names, true
	entries, _ := os.ReadDir(f.dir) // It exists only once a graph has been saved.
	for _, e := range entries {
		if !slices.Contains(names, e.Name()) {
			f.remove(e.Name())
		}
	}
}

func (f *graphFiles) remove(name string) {
	if err := os.Remove(filepath.Join(f.dir, name)); err != nil {
		f.log.Warn("cannot delete unused vector graph", "error", err)
	}
}
