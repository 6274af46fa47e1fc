package store

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/vector"
	"github.com/quorate/quorate/internal/vector/vectorset"
)

// Vector search finds nearest neighbors in an HNSW graph, of which a search index has one for each
// HNSW vector field. Inserting (linking) a vector is slow, so a write only stores it as pending,
// and this file links it in the background. Until then, queries scan it directly. The pending
// vectors are the graph's backlog, and the graph is congested if that has grown by more than
// maxBacklog.
//
// Each replica also saves its graphs in local files (graph_files.go), so that it need not link all
// vectors again after a restart.

// graphs links the pending vectors of a replica's indexes into their HNSW graphs. It does not need the
// shard's lock for that, so applying an entry never waits for a graph. Instead, the primary delays
// writes to an index whose backlog keeps growing.
type graphs struct {
	state   *shardState
	startup *Startup
	files   graphFiles
	account func(*fsm.Machine) // Updates the shard's recorded memory usage.
	wake    chan struct{}

	all       []*graph                        // Owned by run.
	any       atomic.Bool                     // An index has a vector field.
	congested atomic.Pointer[[]*search.Index] // Nil if no index is.
}

// A graph is the state of one vector field, or of a vector set (VADD; see vector_set_files.go).
type graph struct {
	*vector.Index
	owner      *search.Index // Nil for a vector set.
	kind, name string        // The key and value that identify it in log messages.
	file       string        // Empty for a FLAT field.

	lowestBacklog int    // Growth counts from here, so that a rebuild does not delay writes.
	saved         uint64 // Changes at the time of the file.
	nextSave      time.Time
}

const (
	maxBacklog    = 10_000 // Every query scans the pending vectors.
	maxWriteDelay = time.Second
	graphInterval = 100 * time.Millisecond // Between checks for new graphs while there is work.
)

// note wakes run if there may be new vectors to link. It also does so if the last vector field has
// just been dropped, so that its graph and file are released. It is called under the shard's lock
// after the indexes have changed.
func (gs *graphs) note(m *fsm.Machine) {
	if m.Search().HasVectors() || gs.any.Load() {
		wakeUp(gs.wake)
	}
}

// run links pending vectors and saves the graphs that are due, until stop is closed. It then saves
// them once more.
func (gs *graphs) run(stop <-chan struct{}) {
	defer func() {
		for _, g := range gs.all {
			gs.files.save(g, true)
		}
	}()
	var again <-chan time.Time
	for {
		select {
		case <-gs.wake:
		case <-again:
		case <-stop:
			return
		}
		if again = nil; !gs.refresh() {
			again = time.After(graphInterval)
		} else if len(gs.all) > 0 {
			again = time.After(knob.SaveGraphs.Time(saveInterval))
		}
		if gs.work(stop) {
			// Memory can run out although the shard has not grown, for example if the limit has
			// fallen. Relieve then frees indexes, which can be rebuilt.
			if wakeUp(gs.wake); headroom.Exhausted() {
				gs.state.exclusively(func(m *fsm.Machine) {
					m.Search().Relieve()
					gs.account(m)
				})
			}
		}
		for _, g := range gs.all {
			gs.files.save(g, false)
		}
	}
}

// refresh updates the list of graphs, loads the files of new ones, and deletes the files of dropped
// ones. It returns false if that is not possible yet.
func (gs *graphs) refresh() bool {
	var found []*graph
	var files []string
	// A graph's file restores the links of only those vectors that are present.
	if _, through := gs.startup.Replaying(); !through || !gs.state.usable(func(m *fsm.Machine) bool {
		found, files = graphsOf(m)
		gs.any.Store(m.Search().HasVectors())
		return true
	}) {
		gs.all = nil
		return false
	}
	for i, g := range found {
		if known := slices.IndexFunc(gs.all, func(old *graph) bool { return old.Index == g.Index }); known >= 0 {
			found[i] = gs.all[known]
		} else {
			gs.files.load(g)
			g.lowestBacklog = g.Pending()
		}
	}
	gs.all = found
	gs.files.keepOnly(files)
	return true
}

// graphsOf returns the vector fields that need background work, and the file names of all HNSW
// fields.
func graphsOf(m *fsm.Machine) (found []*graph, files []string) {
	for _, x := range m.Search().All() {
		for field, vectors := range x.Vectors() {
			g := &graph{Index: vectors, owner: x, kind: "index", name: x.Def.Name}
			if field.Vector.Graph {
				g.file = fmt.Sprintf("%016x-%d.hnsw", x.Def.ID, field.Number) // FT.ALTER keeps both.
				files = append(files, g.file)
			}
			// Skip a field that is still being built. If its build has stalled and left it empty,
			// include it, so that Work returns its memory to the system.
			if !x.Lacks(field) || x.Stalled() != nil && vectors.Len() == 0 {
				found = append(found, g)
			}
		}
	}
	return found, files
}

// work serves the graphs in turn for a while, and reports whether more remains to be done.
func (gs *graphs) work(stop <-chan struct{}) bool {
	busy := slices.Clone(gs.all)
	defer gs.measure()
	for end := time.Now().Add(graphInterval); len(busy) > 0 && time.Now().Before(end); gs.measure() {
		busy = slices.DeleteFunc(busy, func(g *graph) bool { return !workOneTurn(stop, g.Work) })
	}
	return len(busy) > 0
}

// workOneTurn repeats step for one time slice. It first waits for a turn, which limits how many
// processors such work takes from commands (see Search). It returns false if step did, or if stop
// is closed.
func workOneTurn(stop <-chan struct{}, step func() bool) bool {
	if !takeTurn(stop) {
		return false
	}
	defer giveTurn()
	for start := time.Now(); time.Since(start) < timeSlice; {
		if !step() {
			return false
		}
	}
	return true
}

// measure publishes which indexes have a congested graph, for delay.
func (gs *graphs) measure() {
	var congested []*search.Index
	for _, g := range gs.all {
		backlog := g.Pending()
		if g.lowestBacklog = min(g.lowestBacklog, backlog); backlog > g.lowestBacklog+maxBacklog {
			congested = append(congested, g.owner)
		}
	}
	if congested == nil {
		gs.congested.Store(nil)
	} else {
		gs.congested.Store(&congested)
	}
}

func (gs *graphs) anyCongested() bool { return gs.congested.Load() != nil || vectorset.AnyCongested() }

// delay holds back a batch while it would add to a congested graph, but not beyond maxWriteDelay.
// This lets linking catch up, and so keeps down the number of vectors that every query must scan.
func (gs *graphs) delay(u *fsm.Unit) (waited bool) {
	const poll = 2 * time.Millisecond
	for end := time.Now().Add(maxWriteDelay); gs.affects(u) && time.Now().Before(end); waited = true {
		time.Sleep(poll)
	}
	return waited
}

// affects reports whether a batch may add data to a congested vector set, or to a key that a
// congested index covers.
func (gs *graphs) affects(u *fsm.Unit) (found bool) {
	if growsCongestedSet(u) {
		return true
	}
	congested := gs.congested.Load()
	for i := 0; congested != nil && i < len(u.Ops) && !found; i++ {
		if u.Ops[i].Growth() == 0 {
			continue
		}
		u.Ops[i].Uses(func(db int, key []byte, use fsm.Use) {
			found = found || use.Writes && slices.ContainsFunc(*congested, func(x *search.Index) bool {
				return x.Def.DB == db && x.Schema.Covers(string(key))
			})
		})
	}
	return found
}
