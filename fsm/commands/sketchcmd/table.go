package sketchcmd

import (
	"cmp"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/rules"
)

const (
	reads   = command.KeyRO | command.KeyAccess
	updates = command.KeyRW | command.KeyAccess | command.KeyUpdate

	slowRead  = command.ReadOnly
	fastRead  = slowRead | command.Fast
	slowWrite = command.Write | command.DenyOOM
	fastWrite = slowWrite | command.Fast

	byItems   = "O(N*K) where N is the number of items and K the number of positions for each"
	bySize    = "O(N) where N is the size of the values"
	bySorting = "O(N*log(N)) where N is the compression plus the number of arguments"

	ownChunks  = "Redis cannot load the chunks of a filter that was created below feature level 8."
	ownCommand = "Redis does not have this command. `quorate restore` uses it for large values."
)

var mergeKeys = []command.KeySpec{
	{Flags: updates, Pos: 1, Step: 1},
	{Flags: reads, Pos: 2, NumKeys: true, FirstKey: 1, Step: 1},
}

// complete fills in what all entries share. Since is the first version of Redis with these types.
func (k *kind) complete(all []*call.Command) []*call.Command {
	for _, c := range all {
		c.Level, c.ACL, c.Group, c.Since = rules.Sketches, k.acl, "module", "8.0.0"
		c.Complexity = cmp.Or(c.Complexity, byItems)
		switch {
		case c.Keys != nil:
		case c.Write != nil:
			c.Keys, c.Patches = command.FirstArg(updates), true
		default:
			c.Keys = command.FirstArg(reads)
		}
	}
	return all
}

// loader returns the table entry of the type's LOADCHUNK.
func (k *kind) loader(differs string) *call.Command {
	return &call.Command{Write: k.loadChunk, Reserves: true, Spec: command.Spec{
		Name: k.prefix + "LOADCHUNK", Arity: 4, Flags: slowWrite, Complexity: bySize,
		Syntax:  "key iterator data",
		Summary: "Loads the next chunk of a serialized value.",
		Differs: differs,
	}}
}

func bloomCommands() []*call.Command {
	return bloom.complete([]*call.Command{
		creator(bloom, parseBloomReserve, sketch.NewBloom, command.Spec{
			Name: "BF.RESERVE", Arity: -4,
			Syntax:  "key error_rate capacity [EXPANSION expansion] [NONSCALING]",
			Summary: "Creates an empty Bloom filter.",
		}),
		bloomInserter(parseBloomAdd, command.Spec{
			Name: "BF.ADD", Arity: 3,
			Syntax:  "key item",
			Summary: "Adds an item to a Bloom filter, which it creates if necessary.",
		}),
		bloomInserter(parseBloomAdd, command.Spec{
			Name: "BF.MADD", Arity: -3,
			Syntax:  "key item [item ...]",
			Summary: "Adds items to a Bloom filter, which it creates if necessary.",
		}),
		bloomInserter(parseBloomInsert, command.Spec{
			Name: "BF.INSERT", Arity: -4,
			Syntax:  "key [CAPACITY capacity] [ERROR error] [EXPANSION expansion] [NOCREATE] [NONSCALING] ITEMS item [item ...]",
			Summary: "Adds items to a Bloom filter, with options for creating it.",
		}),
		{Read: bloom.contains(optional, single), Spec: command.Spec{
			Name: "BF.EXISTS", Arity: 3, Flags: fastRead,
			Syntax:  "key item",
			Summary: "Reports whether a Bloom filter may contain an item.",
		}},
		{Read: bloom.contains(optional, multiple), Spec: command.Spec{
			Name: "BF.MEXISTS", Arity: -3, Flags: fastRead,
			Syntax:  "key item [item ...]",
			Summary: "Reports for each item whether a Bloom filter may contain it.",
		}},
		{Read: bloomCard, Spec: command.Spec{
			Name: "BF.CARD", Arity: 2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns the number of items that a Bloom filter has accepted as new.",
		}},
		{Read: bloomInfo, Spec: command.Spec{
			Name: "BF.INFO", Arity: -2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]",
			Summary: "Returns the parameters and statistics of a Bloom filter.",
		}},
		{Read: bloomDebug, Spec: command.Spec{
			Name: "BF.DEBUG", Arity: 2, Flags: slowRead, Complexity: bySize,
			Syntax:  "key",
			Summary: "Describes each sub-filter of a Bloom filter.",
		}},
		{Read: bloomScanDump, Spec: command.Spec{
			Name: "BF.SCANDUMP", Arity: 3, Flags: slowRead, Complexity: bySize, Differs: ownChunks,
			Syntax:  "key iterator",
			Summary: "Returns the next chunk of a Bloom filter, for BF.LOADCHUNK.",
		}},
		bloom.loader(ownChunks),
	})
}

func cuckooCommands() []*call.Command {
	return cuckoo.complete([]*call.Command{
		creator(cuckoo, parseCuckooReserve, sketch.NewCuckoo, command.Spec{
			Name: "CF.RESERVE", Arity: -3,
			Syntax:  "key capacity [BUCKETSIZE bucketsize] [MAXITERATIONS maxiterations] [EXPANSION expansion]",
			Summary: "Creates an empty cuckoo filter.",
		}),
		cuckooInserter(parseCuckooAdd, addCopy, replyCuckooAdd, command.Spec{
			Name: "CF.ADD", Arity: 3,
			Syntax:  "key item",
			Summary: "Adds an item to a cuckoo filter, which it creates if necessary.",
		}),
		cuckooInserter(parseCuckooAdd, addUnique, replyCuckooAdd, command.Spec{
			Name: "CF.ADDNX", Arity: 3,
			Syntax:  "key item",
			Summary: "Adds an item to a cuckoo filter, unless the filter may contain it.",
		}),
		cuckooInserter(parseCuckooInsert, addCopy, replyCuckooInsert, command.Spec{
			Name: "CF.INSERT", Arity: -4,
			Syntax:  "key [CAPACITY capacity] [NOCREATE] ITEMS item [item ...]",
			Summary: "Adds items to a cuckoo filter, with options for creating it.",
		}),
		cuckooInserter(parseCuckooInsert, addUnique, replyCuckooInsertNX, command.Spec{
			Name: "CF.INSERTNX", Arity: -4,
			Syntax:  "key [CAPACITY capacity] [NOCREATE] ITEMS item [item ...]",
			Summary: "Adds the items that a cuckoo filter does not contain, with options for creating it.",
		}),
		{Write: cuckooDelete, Spec: command.Spec{
			Name: "CF.DEL", Arity: 3, Flags: command.Write | command.Fast,
			Syntax:  "key item",
			Summary: "Deletes one copy of an item from a cuckoo filter.",
		}},
		{Write: cuckooCompact, Grows: true, Scatter: call.ScattersAll, Spec: command.Spec{
			Name: "CF.COMPACT", Arity: 2, Flags: command.Write, Complexity: bySize,
			Syntax:  "key",
			Summary: "Removes the sub-filters of a cuckoo filter whose items fit into older ones.",
		}},
		{Read: cuckoo.contains(optional, single), Spec: command.Spec{
			Name: "CF.EXISTS", Arity: 3, Flags: fastRead,
			Syntax:  "key item",
			Summary: "Reports whether a cuckoo filter may contain an item.",
		}},
		{Read: cuckoo.contains(optional, multiple), Spec: command.Spec{
			Name: "CF.MEXISTS", Arity: -3, Flags: fastRead,
			Syntax:  "key item [item ...]",
			Summary: "Reports for each item whether a cuckoo filter may contain it.",
		}},
		{Read: cuckooCount, Spec: command.Spec{
			Name: "CF.COUNT", Arity: 3, Flags: fastRead,
			Syntax:  "key item",
			Summary: "Estimates how many copies of an item a cuckoo filter contains.",
		}},
		{Read: cuckooInfo, Spec: command.Spec{
			Name: "CF.INFO", Arity: 2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns the parameters and statistics of a cuckoo filter.",
		}},
		{Read: cuckooDebug, Spec: command.Spec{
			Name: "CF.DEBUG", Arity: 2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Describes a cuckoo filter in one line.",
		}},
		{Read: cuckooScanDump, Spec: command.Spec{
			Name: "CF.SCANDUMP", Arity: 3, Flags: slowRead, Complexity: bySize, Differs: ownChunks,
			Syntax:  "key iterator",
			Summary: "Returns the next chunk of a cuckoo filter, for CF.LOADCHUNK.",
		}},
		cuckoo.loader(ownChunks),
	})
}

func countMinCommands() []*call.Command {
	return countMin.complete([]*call.Command{
		creator(countMin, parseDimensions, sketch.NewCountMin, command.Spec{
			Name: "CMS.INITBYDIM", Arity: 4,
			Syntax:  "key width depth",
			Summary: "Creates a count-min sketch with the given dimensions.",
		}),
		creator(countMin, parseTolerances, sketch.NewCountMin, command.Spec{
			Name: "CMS.INITBYPROB", Arity: 4,
			Syntax:  "key error probability",
			Summary: "Creates a count-min sketch for the given error bounds.",
		}),
		{Write: countMinIncrBy, Spec: command.Spec{
			Name: "CMS.INCRBY", Arity: -4, Flags: fastWrite,
			Syntax:  "key item increment [item increment ...]",
			Summary: "Increases the counts of items in a count-min sketch.",
		}},
		{Write: countMinMerge, Needs: replacementNeeds, Spec: command.Spec{
			Name: "CMS.MERGE", Arity: -4, Flags: slowWrite, Keys: mergeKeys, Complexity: bySize,
			Syntax:  "destination numkeys source [source ...] [WEIGHTS weight [weight ...]]",
			Summary: "Replaces a count-min sketch with the weighted sum of others.",
		}},
		{Read: countMin.counts, Spec: command.Spec{
			Name: "CMS.QUERY", Arity: -3, Flags: fastRead,
			Syntax:  "key item [item ...]",
			Summary: "Estimates the counts of items in a count-min sketch.",
		}},
		{Read: countMinInfo, Spec: command.Spec{
			Name: "CMS.INFO", Arity: 2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns the dimensions and the total count of a count-min sketch.",
		}},
		countMin.loader(ownCommand),
	})
}

func topKCommands() []*call.Command {
	return topK.complete([]*call.Command{
		creator(topK, parseTopKReserve, sketch.NewTopK, command.Spec{
			Name: "TOPK.RESERVE", Arity: -3,
			Syntax:  "key topk [width depth decay]",
			Summary: "Creates an empty Top-K sketch.",
		}),
		{Write: topKAdd, Spec: command.Spec{
			Name: "TOPK.ADD", Arity: -3, Flags: fastWrite,
			Syntax:  "key item [item ...]",
			Summary: "Counts items in a Top-K sketch, and returns those that leave its list.",
		}},
		{Write: topKIncrBy, Spec: command.Spec{
			Name: "TOPK.INCRBY", Arity: -4, Flags: fastWrite,
			Syntax:  "key item increment [item increment ...]",
			Summary: "Increases counts in a Top-K sketch, and returns the items that leave its list.",
		}},
		{Read: topK.contains(required, multiple), Spec: command.Spec{
			Name: "TOPK.QUERY", Arity: -3, Flags: fastRead,
			Syntax:  "key item [item ...]",
			Summary: "Reports for each item whether a Top-K sketch lists it.",
		}},
		{Read: topK.counts, Spec: command.Spec{
			Name: "TOPK.COUNT", Arity: -3, Flags: fastRead,
			Syntax:  "key item [item ...]",
			Summary: "Estimates the counts of items in a Top-K sketch.",
		}},
		{Read: topKList, Spec: command.Spec{
			Name: "TOPK.LIST", Arity: -2, Flags: slowRead, Complexity: "O(K*log(K))",
			Syntax:  "key [WITHCOUNT]",
			Summary: "Returns the most frequent items of a Top-K sketch.",
		}},
		{Read: topKInfo, Spec: command.Spec{
			Name: "TOPK.INFO", Arity: 2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns the parameters of a Top-K sketch.",
		}},
		topK.loader(ownCommand),
	})
}

func tdigestCommands() []*call.Command {
	return tdigest.complete([]*call.Command{
		creator(tdigest, parseTDigestCreate, sketch.NewTDigest, command.Spec{
			Name: "TDIGEST.CREATE", Arity: -2,
			Syntax:  "key [COMPRESSION compression]",
			Summary: "Creates an empty t-digest.",
		}),
		{Write: tdigestAdd, Spec: command.Spec{
			Name: "TDIGEST.ADD", Arity: -3, Flags: fastWrite, Complexity: bySorting,
			Syntax:  "key value [value ...]",
			Summary: "Adds observations to a t-digest.",
		}},
		{Write: tdigestReset, Spec: command.Spec{
			Name: "TDIGEST.RESET", Arity: 2, Flags: fastWrite, Complexity: bySize,
			Syntax:  "key",
			Summary: "Removes all observations from a t-digest.",
		}},
		{Write: tdigestMerge, Needs: call.CopyNeeds, Reserves: true, Spec: command.Spec{
			Name: "TDIGEST.MERGE", Arity: -4, Flags: slowWrite, Keys: mergeKeys, Complexity: bySize,
			Syntax:  "destination numkeys source [source ...] [COMPRESSION compression] [OVERRIDE]",
			Summary: "Adds the observations of several t-digests to another.",
		}},
		{Read: estimates(parseQuantile, replyQuantile), Spec: command.Spec{
			Name: "TDIGEST.QUANTILE", Arity: -3, Flags: slowRead, Complexity: bySorting,
			Syntax:  "key quantile [quantile ...]",
			Summary: "Estimates the value at each quantile.",
		}},
		{Read: estimates(parseCDF, replyCDF), Spec: command.Spec{
			Name: "TDIGEST.CDF", Arity: -3, Flags: slowRead, Complexity: bySorting,
			Syntax:  "key value [value ...]",
			Summary: "Estimates the fraction of the observations below each value.",
		}},
		{Read: estimates(parseValue, replyRank), Spec: command.Spec{
			Name: "TDIGEST.RANK", Arity: -3, Flags: slowRead, Complexity: bySorting,
			Syntax:  "key value [value ...]",
			Summary: "Estimates the number of observations below each value.",
		}},
		{Read: estimates(parseValue, replyRevRank), Spec: command.Spec{
			Name: "TDIGEST.REVRANK", Arity: -3, Flags: slowRead, Complexity: bySorting,
			Syntax:  "key value [value ...]",
			Summary: "Estimates the number of observations above each value.",
		}},
		{Read: estimates(parseRank, replyByRank), Spec: command.Spec{
			Name: "TDIGEST.BYRANK", Arity: -3, Flags: slowRead, Complexity: bySorting,
			Syntax:  "key rank [rank ...]",
			Summary: "Estimates the value at each rank, counted from the smallest.",
		}},
		{Read: estimates(parseRank, replyByRevRank), Spec: command.Spec{
			Name: "TDIGEST.BYREVRANK", Arity: -3, Flags: slowRead, Complexity: bySorting,
			Syntax:  "key rank [rank ...]",
			Summary: "Estimates the value at each rank, counted from the largest.",
		}},
		{Read: tdigestTrimmedMean, Spec: command.Spec{
			Name: "TDIGEST.TRIMMED_MEAN", Arity: 4, Flags: slowRead, Complexity: bySorting,
			Syntax:  "key low_cut_quantile high_cut_quantile",
			Summary: "Estimates the mean of the observations between two quantiles.",
		}},
		{Read: tdigestMin, Spec: command.Spec{
			Name: "TDIGEST.MIN", Arity: 2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns the smallest observation of a t-digest.",
		}},
		{Read: tdigestMax, Spec: command.Spec{
			Name: "TDIGEST.MAX", Arity: 2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns the largest observation of a t-digest.",
		}},
		{Read: tdigestInfo, Spec: command.Spec{
			Name: "TDIGEST.INFO", Arity: 2, Flags: fastRead, Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns the parameters and statistics of a t-digest.",
		}},
		tdigest.loader(ownCommand),
	})
}
