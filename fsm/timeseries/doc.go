// Package timeseries stores time series, and evaluates queries on them.
//
// A [Series] is a list of compressed chunks. Only the last chunk changes in place, and only by
// appending, so a clone shares all samples. Each chunk carries a summary from which every aggregator
// can be computed. Wide buckets and compaction rules therefore decode only the chunks at their edges.
//
// A [Range] reads one series. A [Query] selects series by label: each shard evaluates its own, and the
// client's node merges the parts. Package tscmd implements the commands that take key arguments.
//
// The text of each returned error is the reply to the client.
package timeseries
