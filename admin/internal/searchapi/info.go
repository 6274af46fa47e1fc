package searchapi

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/node"
)

// info implements FT.INFO. Clients read the nested lists by position.
func info(c *call) error {
	t := c.target()
	x, state, err := c.server.Queries.Info(c.ctx, t)
	if err != nil {
		return err
	}
	var attributes []any
	for _, f := range x.Schema.Fields {
		attributes = append(attributes, attribute(f, c.Proto))
	}
	all, own := c.server.Queries.Cursors(t.Name)
	reply := slices.Concat(
		pairs{"index_name", x.Name, "index_options", x.Schema.Options, "index_definition", definition(x.Schema), "attributes", attributes},
		sizes(&state), progress(&state),
		pairs{"cursor_stats", pairs{"global_idle", all, "global_total", all, "index_capacity", node.MaxCursors, "index_total", own}},
		absentParts, usage(x.Uses[:]), pairs{"field statistics", fieldStatistics(x.Schema, &state)},
	)
	if x.Schema.CustomStopWords {
		reply = append(reply, "stopwords_list", slices.Sorted(maps.Keys(x.Schema.StopWords)))
	}
	c.write(reply)
	return nil
}

func definition(s *schema.Schema) pairs {
	p := pairs{"key_type", "HASH", "prefixes", s.Prefixes}
	if s.JSON {
		p[1] = "JSON"
	}
	optional := func(name, value string) {
		if value != "" {
			p = append(p, name, value)
		}
	}
	if optional("filter", s.FilterText); s.Language != 0 {
		optional("default_language", s.Language.String())
	}
	optional("language_field", s.LanguageField.Identifier)
	p = append(p, "default_score", s.Score)
	optional("score_field", s.ScoreField.Identifier)
	optional("payload_field", s.PayloadField.Identifier)
	return p
}

func attribute(f *schema.Field, proto int) any {
	p := pairs{"identifier", f.Identifier, "attribute", f.Name, "type", f.Type.String()}
	v := f.Vector
	shape := func() pairs {
		return pairs{"data_type", v.Type.String(), "dim", v.Dim, "distance_metric", v.Metric.String()}
	}
	switch {
	case f.Type == schema.Text:
		p = append(p, "WEIGHT", f.Weight)
	case f.Type == schema.Tag:
		p = append(p, "SEPARATOR", f.Separator)
	case v.Graph:
		p = slices.Concat(p, pairs{"algorithm", "HNSW"}, shape(), pairs{"M", v.M, "ef_construction", v.EFConstruction})
	case f.Type == schema.Vector:
		p = slices.Concat(p, pairs{"algorithm", "FLAT"}, shape())
	}
	if proto > 2 {
		return append(p, "flags", f.Flags())
	}
	for _, flag := range f.Flags() {
		p = append(p, flag)
	}
	return []any(p)
}

// sizes reports zero for Redis's structures that have no counterpart. inverted_sz_mb has all memory
// except that of vectors.
func sizes(s *search.Info) pairs {
	const megabyte = 1 << 20
	inverted := float64(s.Bytes - min(s.VectorBytes, s.Bytes))
	return pairs{
		"num_docs", s.Docs, "max_doc_id", s.Docs, "num_terms", s.Terms, "num_records", s.Words,
		"inverted_sz_mb", inverted / megabyte, "vector_index_sz_mb", float64(s.VectorBytes) / megabyte,
		"total_inverted_index_blocks", 0, "offset_vectors_sz_mb", 0.0, "doc_table_size_mb", 0.0,
		"sortable_values_size_mb", 0.0, "key_table_size_mb", 0.0, "total_index_memory_sz_mb", float64(s.Bytes) / megabyte,
		"records_per_doc_avg", average(float64(s.Words), float64(s.Docs)),
		"bytes_per_record_avg", average(inverted, float64(s.Words)),
		"offsets_per_term_avg", average(0, float64(s.Words)),
		"offset_bits_per_record_avg", average(0, float64(s.Words)),
	}
}

// average returns NaN if the count is zero, as Redis does.
func average(sum, count float64) float64 {
	if count == 0 {
		return math.NaN()
	}
	return sum / count
}

func usage(byDialect []atomic.Int64) pairs {
	var total int64
	var dialects pairs
	for i := range byDialect {
		n := byDialect[i].Load()
		total, dialects = total+n, append(dialects, fmt.Sprint("dialect_", i+1), min(n, 1))
	}
	return pairs{"number_of_uses", total, "dialect_stats", dialects}
}

// absentParts describes structures and a garbage collector that only Redis has. Clients expect the fields.
var absentParts = pairs{
	"tag_overhead_sz_mb", 0.0, "text_overhead_sz_mb", 0.0, "geoshapes_sz_mb", 0.0,
	"cleaning", 0,
	"gc_stats", pairs{
		"bytes_collected", 0.0, "total_ms_run", 0.0, "total_cycles", 0.0, "average_cycle_time_ms", math.NaN(),
		"last_run_time_ms", 0.0, "gc_numeric_trees_missed", 0.0, "gc_blocks_denied", 0.0,
	},
}

func progress(s *search.Info) pairs {
	indexing, done := 0, 1.0
	if s.Building {
		indexing, done = 1, float64(s.Scanned)/float64(s.Keys)
	}
	return pairs{
		"hash_indexing_failures", s.Failures, "indexing", indexing, "percent_indexed", done, "pending_vectors", s.PendingVectors,
		"total_indexing_time", float64(s.IndexingNanos) / float64(time.Millisecond), "Index Errors", indexErrors(s),
	}
}

func indexErrors(s *search.Info) pairs {
	failure, key := "N/A", "N/A"
	if s.Failure != "" {
		failure, key = s.Failure, string(s.FailedKey)
	}
	return pairs{"indexing failures", s.Failures, "last indexing error", failure, "last indexing error key", key}
}

// fieldStatistics omits the errors if the index has any, because they are not counted by field.
func fieldStatistics(s *schema.Schema, state *search.Info) (list []any) {
	for _, f := range s.Fields {
		p := pairs{"identifier", f.Identifier, "attribute", f.Name}
		if state.Failures == 0 {
			p = append(p, "Index Errors", indexErrors(&search.Info{}))
		}
		list = append(list, p)
	}
	return list
}
