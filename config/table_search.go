package config

import "math"

// SearchSettings are the directives for search queries.
type SearchSettings struct {
	Timeout, CursorMaxIdle                        int64 // ms
	Dialect, MinPrefix, MaxExpansions, MaxResults int64
	MaxAggregateResults                           int64
	OnTimeout                                     string
}

// searchTable lists those directives, under their names in Redis 8.
var searchTable = []directive{
	{name: "search-timeout", def: "5000",
		value: integer(0, math.MaxInt32, func(s *Settings) *int64 { return &s.Search.Timeout }),
		doc: "How long a [search query](search.md) without `TIMEOUT` may take, in milliseconds. This includes waiting " +
			"for an election or for an index to be built. 0 selects the maximum of ten minutes.",
		differs: "The default of Redis is 500, after which it returns partial results."},
	{name: "search-on-timeout", def: "fail",
		value:   enum(func(s *Settings) *string { return &s.Search.OnTimeout }, "fail"),
		doc:     "What a search query does when its time is up. The only value is `fail`.",
		differs: "`return` is refused, because a query never returns partial results."},
	{name: "search-default-dialect", def: "1",
		value: integer(1, 4, func(s *Settings) *int64 { return &s.Search.Dialect }),
		doc:   "The dialect of a search query without `DIALECT`, from 1 to 4."},
	{name: "search-min-prefix", def: "2",
		value: integer(1, math.MaxInt32, func(s *Settings) *int64 { return &s.Search.MinPrefix }),
		doc:   "The length in bytes of the shortest prefix, suffix or infix in a search query. A shorter one matches nothing."},
	{name: "search-max-prefix-expansions", def: "100000",
		value:   integer(1, math.MaxInt32, func(s *Settings) *int64 { return &s.Search.MaxExpansions }),
		doc:     "How many words or tags one pattern or fuzzy word of a search query may match, in each field and shard.",
		differs: "Exceeding it is an error. Redis uses the first 200 and ignores the others."},
	{name: "search-max-search-results", def: "1000000",
		value: integer(0, math.MaxInt32, func(s *Settings) *int64 { return &s.Search.MaxResults }),
		doc:   "The largest offset or count in the `LIMIT` of `FT.SEARCH`."},
	{name: "search-max-aggregate-results", def: "2147483647",
		value:   integer(1, math.MaxInt32, func(s *Settings) *int64 { return &s.Search.MaxAggregateResults }),
		doc:     "The largest offset or count in a `LIMIT` of `FT.AGGREGATE` or `FT.HYBRID`.",
		differs: "It does not shorten a result that has no `LIMIT`."},
	{name: "search-cursor-max-idle", def: "300000",
		value: integer(1, math.MaxInt32, func(s *Settings) *int64 { return &s.Search.CursorMaxIdle }),
		doc:   "How long an unread cursor of `FT.AGGREGATE` is kept, in milliseconds. `MAXIDLE` can only shorten it."},
}
