package tscmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
)

// These texts follow those of Redis.
const (
	errExists           timeseries.Error = "key already exists"
	errNotSeries        timeseries.Error = "the key is not a TSDB key"
	errNotNewest        timeseries.Error = "timestamp must be equal to or higher than the maximum existing timestamp"
	errNaN              timeseries.Error = "cannot increment/decrement NaN value"
	errSameKey          timeseries.Error = "the source key and destination key should be different"
	errSourceFed        timeseries.Error = "the source key already has a source rule"
	errDestinationFed   timeseries.Error = "the destination key already has a src rule"
	errDestinationFeeds timeseries.Error = "the destination key already has a dst rule"
	errNoRule           timeseries.Error = "compaction rule does not exist"
	errArgument         timeseries.Error = "wrong 3rd argument"
	errDeleteExpired    timeseries.Error = "When a series has compactions, deleting samples or compaction buckets " +
		"beyond the series retention period is not possible"
)

// These errors are specific to Quorate.
const (
	errEncoding   timeseries.Error = "the ENCODING of a series cannot be changed"
	errBatch      timeseries.Error = "TS.MADD can add 1000000 samples at once"
	errBatchWork  timeseries.Error = "this TS.MADD has too many late samples and compactions: send this sample again"
	errSummarized timeseries.Error = "a compaction rule has only a summary of the samples at this time: " +
		"use a later timestamp, or delete the rule first"

	errEarlierBatch     timeseries.Error = "TS.MADD can add 100000 samples at once"
	errEarlierBatchWork timeseries.Error = "one TS.MADD can handle 10000 late samples and compactions: send this sample again"

	errSeveralShards timeseries.Error = "a query by label cannot be combined with writes or scripts on a server " +
		"with several shards: send it separately"

	errCrossSlot = "CROSSSLOT the source and destination of a compaction rule must hash to the same slot: " +
		"give them the same hash tag"
	errSeparated = "ERR TSDB: a compaction rule links this series to %.128q, which is in another hash slot: " +
		"set quorate-cross-slot to yes, and run TS.DELETERULE"
	errUnavailable = "TRYAGAIN the other key of a compaction rule is locked or in another shard: " +
		"send the command again, outside a transaction or script"
)

// failed reports whether there is an error, and if so, writes it.
func failed(c *call.Request, err error) bool {
	if err != nil {
		c.Error(err.Error())
	}
	return err != nil
}
