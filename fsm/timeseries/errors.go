package timeseries

// An Error is an error reply without the prefix that all errors of time series share.
type Error string

// Error returns the whole reply.
func (e Error) Error() string { return "ERR TSDB: " + string(e) }

// These texts follow those of Redis.
const (
	// ErrNoKey means that a series is missing.
	ErrNoKey Error = "the key does not exist"

	errTooOld    Error = "Timestamp is older than retention"
	errDuplicate Error = "Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, " +
		"or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM"
	errTimestamp   Error = "invalid timestamp, must be a nonnegative integer"
	errValue       Error = "invalid value"
	errRetention   Error = "Couldn't parse RETENTION"
	errChunkSize   Error = "CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
	errEncoding    Error = "unknown ENCODING parameter"
	errPolicy      Error = "Unknown DUPLICATE_POLICY"
	errIgnore      Error = "Couldn't parse IGNORE"
	errLabels      Error = "Couldn't parse LABELS"
	errFrom        Error = "wrong fromTimestamp"
	errTo          Error = "wrong toTimestamp"
	errCount       Error = "Invalid COUNT value"
	errAggregation Error = "Couldn't parse AGGREGATION"
	errAggregator  Error = "Unknown aggregation type"
	errDuration    Error = "bucketDuration must be greater than zero"
	errAlign       Error = "unknown ALIGN parameter"
	errAlignStart  Error = "start alignment can only be used with explicit start timestamp"
	errAlignEnd    Error = "end alignment can only be used with explicit end timestamp"
	errBucketTime  Error = "unknown BUCKETTIMESTAMP parameter"
	errMin         Error = "Couldn't parse MIN"
	errMax         Error = "Couldn't parse MAX"
	errTimes       Error = "FILTER_BY_TS one or more arguments are missing"
	errFilter      Error = "failed parsing labels"
	errNoFilter    Error = "missing FILTER argument"
	errNoMatcher   Error = "please provide at least one matcher"
	errBothLabels  Error = "cannot accept WITHLABELS and SELECT_LABELS together"
	errSelected    Error = "SELECT_LABELS should have at least 1 parameter"
	errReducer     Error = "invalid reducer"
)

// These errors are specific to Quorate.
const (
	errLabelLimit    Error = "a series can have 256 labels with 256 KiB in total"
	errRuleLimit     Error = "a series can have 32 compaction rules, between keys of up to 16 KiB"
	errQueryLimit    Error = "a query can have 256 filters, 256 selected labels and 16 aggregators"
	errQueryBytes    Error = "the arguments of a query can add up to 1 MiB"
	errTooLarge      Error = "the result is too large: narrow the range or the filter, or use COUNT or longer buckets"
	errGroup         Error = "GROUPBY is not allowed with multiple aggregators or EXCLUDEEMPTY"
	errOneAggregator Error = "a compaction rule takes exactly one aggregator"
	errMalformed     Error = "malformed time series data"

	// ErrSourceElsewhere means that LATEST cannot read the source of a compaction.
	ErrSourceElsewhere Error = "LATEST needs the source of a compaction, which is locked or in another shard: " +
		"read the series with TS.GET or TS.RANGE outside a transaction"
)
