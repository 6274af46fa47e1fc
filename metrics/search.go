package metrics

import "github.com/prometheus/client_golang/prometheus"

// SearchFigures describes the search indexes in a node's replicas, and the queries of its clients.
type SearchFigures struct {
	Indexes, Building, Broken               int64 // Each index counts once, however many shards the node has.
	Bytes, FailedDocuments, PendingVectors  int64
	Queries, FailedQueries, TimedOutQueries int64
	Cursors                                 int64
}

var (
	descIndexes         = serverDesc("search_indexes", "Search indexes in all databases.")
	descIndexBytes      = serverDesc("search_index_memory_bytes", "Estimated memory of the indexes in this node's replicas.")
	descIndexesBuilding = serverDesc("search_indexes_building", "Indexes that a replica on this node is still building.")
	descIndexesBroken   = serverDesc("search_indexes_broken", "Indexes that have stopped on this node after an error.")
	descFailedDocuments = serverDesc("search_failed_documents", "Documents that do not fit the schema of an index.")
	descPendingVectors  = serverDesc("search_pending_vectors", "Vectors that are not yet linked into their graph.")
	descQueries         = serverDesc("search_queries_total", "Commands that have read an index through this node.")
	descFailedQueries   = serverDesc("search_failed_queries_total", "Queries that failed, including those that timed out.")
	descTimedOutQueries = serverDesc("search_timed_out_queries_total", "Queries that reached their timeout.")
	descCursors         = serverDesc("search_open_cursors", "Cursors of FT.AGGREGATE on this node.")
)

func (f *SearchFigures) collect(out chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v int64) {
		out <- prometheus.MustNewConstMetric(d, kind, float64(v))
	}
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	send(descIndexes, gauge, f.Indexes)
	send(descIndexBytes, gauge, f.Bytes)
	send(descIndexesBuilding, gauge, f.Building)
	send(descIndexesBroken, gauge, f.Broken)
	send(descFailedDocuments, gauge, f.FailedDocuments)
	send(descPendingVectors, gauge, f.PendingVectors)
	send(descQueries, counter, f.Queries)
	send(descFailedQueries, counter, f.FailedQueries)
	send(descTimedOutQueries, counter, f.TimedOutQueries)
	send(descCursors, gauge, f.Cursors)
}
