package rdb

import "errors"

// A ForeignTypeError reports a sound value of a module whose commands Quorate implements, but which
// it cannot convert. It wraps errors.ErrUnsupported.
type ForeignTypeError struct{ reason string }

// Error explains why the value cannot be read.
func (e *ForeignTypeError) Error() string { return e.reason }

// Unwrap returns errors.ErrUnsupported.
func (e *ForeignTypeError) Unwrap() error { return errors.ErrUnsupported }

// ForeignType returns the error for a module ID whose layout is not read, or nil for an unknown
// one. The texts are replies of RESTORE below feature level 8, so they also cover types that it now
// reads.
func ForeignType(id uint64) error {
	t, ok := foreignTypes[moduleName(id)]
	if !ok {
		return nil
	}
	return Unconvertible("Quorate cannot read the encoding of %s; to move it, %s", t.what, t.advice)
}

const bloomAdvice = "create the filter with BF.RESERVE and add the original items with BF.MADD"

var foreignTypes = map[string]struct{ what, advice string }{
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
