package admin

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/transport"
)

// searchFigures sums up the indexes of this node's replicas, and the queries of its clients.
func searchFigures(a *Admin) (f metrics.SearchFigures) {
	building, broken := map[uint64]bool{}, map[uint64]bool{}
	for _, g := range a.groups() {
		g.View(func(m *fsm.Machine) {
			f.Indexes = max(f.Indexes, int64(len(m.Catalog().Indexes)))
			for _, x := range m.Search().All() {
				if x.Err() != nil { // Its structures may be inconsistent.
					broken[x.Def.ID] = true
					continue
				}
				info := x.Summary()
				if x.Stalled() != nil {
					broken[x.Def.ID] = true
				} else if info.Building {
					building[x.Def.ID] = true
				}
				f.Bytes += info.Bytes
				f.FailedDocuments += info.Failures
				f.PendingVectors += info.PendingVectors
			}
		})
	}
	q := a.Node.Queries
	cursors, _ := q.Cursors("")
	f.Building, f.Broken, f.Cursors = int64(len(building)), int64(len(broken)), int64(cursors)
	f.Queries, f.FailedQueries, f.TimedOutQueries = q.Total.Load(), q.Failed.Load(), q.TimedOut.Load()
	return f
}

func infoSearch(a *Admin, _ *transport.Session, f *fields) {
	s := searchFigures(a)
	f.add("search_number_of_indexes", s.Indexes)         // search indexes in all databases
	f.add("search_used_memory_indexes", s.Bytes)         // estimated bytes of the indexes in this node's replicas
	f.add("search_indexes_building", s.Building)         // indexes that a replica on this node is still building
	f.add("search_indexes_broken", s.Broken)             // indexes that have stopped on this node after an error or for lack of memory
	f.add("search_failed_documents", s.FailedDocuments)  // documents that do not fit the schema of an index
	f.add("search_pending_vectors", s.PendingVectors)    // vectors that are not yet linked into their graph
	f.add("search_total_queries_processed", s.Queries)   // commands that have read an index through this node
	f.add("search_failed_queries", s.FailedQueries)      // those commands that failed
	f.add("search_timed_out_queries", s.TimedOutQueries) // failures with the reply `Timeout limit was reached`
	f.add("search_open_cursors", s.Cursors)              // cursors of `FT.AGGREGATE` on this node
}

func resetSearchStats(a *Admin) {
	q := a.Node.Queries
	q.Total.Store(0)
	q.Failed.Store(0)
	q.TimedOut.Store(0)
}
