package rdb

// Quorate implements the commands of several module types, but not their encodings, which are
// undocumented. Skipping such a key would lose data silently, and a filter that is loaded with a
// different hash function would report false negatives. So the value is refused, with advice on how
// to move it.

// A ForeignTypeError reports a value whose type Quorate supports only in an encoding of its own.
type ForeignTypeError struct {
	what, advice string
}

// Error names the value's type, and explains how to move it.
func (e *ForeignTypeError) Error() string {
	return "Quorate cannot read the encoding of " + e.what + "; to move it, " + e.advice
}

const bloomAdvice = "create the filter with BF.RESERVE and add the original items with BF.MADD"

var foreignTypes = map[string]*ForeignTypeError{
	"MBbloom--": {"a Redis Bloom filter", bloomAdvice},
	"bloomfltr": {"a Valkey Bloom filter", bloomAdvice},
	"MBbloomCF": {"a Redis cuckoo filter",
		"create the filter with CF.RESERVE and add the original items with CF.INSERT"},
	"CMSk-TYPE": {"a Redis count-min sketch",
		"read the counts of your items with CMS.QUERY, and write them with CMS.INITBYDIM and CMS.INCRBY"},
	"TopK-TYPE": {"a Redis Top-K sketch",
		"read it with TOPK.LIST WITHCOUNT, and write it with TOPK.RESERVE and TOPK.INCRBY"},
	"TDIS-TYPE": {"a Redis t-digest",
		"read its values with TDIGEST.BYRANK, and write them with TDIGEST.CREATE and TDIGEST.ADD"},
	"TSDB-TYPE": {"a Redis time series",
		"read it with TS.INFO and TS.RANGE, and write it with TS.CREATE, TS.MADD and TS.CREATERULE"},
	"trietype0": {"a Redis suggestion dictionary", "add the original suggestions with FT.SUGADD"},
}
