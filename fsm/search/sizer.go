package search

import (
	"encoding/binary"
	"maps"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file predicts the memory of search indexes without building them, so that a restore can
// check whether a backup fits before it replaces the data.
//
// The memory of an index is the sum over its documents and over its distinct terms. A Sizer encodes every
// document as the index would, but keeps only those sums.
//
// Indexing a sample of the documents would be faster. But no extrapolation can tell a vocabulary that has
// stopped growing from one that has not.

// A Sizer predicts Indexes.MemUsage for one shard, in bounded memory.
type Sizer struct {
	indexes []*Index
	terms   termCount
}

// NewSizer returns a Sizer for the given indexes. It ignores what has expired at now.
func NewSizer(defined []catalog.Index, now int64) *Sizer {
	s, dictionaries := &Sizer{terms: termCount{costs: map[uint64]int64{}}}, uint32(0)
	for _, def := range defined {
		x := newIndex(nil, def)
		for i, f := range x.fields {
			switch f := f.(type) {
			case *dictionary:
				dictionaries++
				id := dictionaries
				f.count = func(word spelling) { s.terms.add(id, word) }
			case *vectorIndex:
				f.Close()
				x.fields[i] = countedVectors{f}
			}
		}
		x.now, s.indexes = now, append(s.indexes, x)
	}
	return s
}

// Add counts a key. expireAt is zero if it has no TTL.
func (s *Sizer) Add(db int, key string, v *keyspace.Value, expireAt int64) {
	for _, x := range s.indexes {
		if x.Def.DB != db || x.err != nil || !x.Schema.Covers(key) {
			continue
		}
		if x.extractor.extract(key, v, expireAt, x.now) {
			x.count(x.newDocument(key, nil), 1)
		}
		x.extractor.reset()
	}
}

// Bytes returns the prediction. It is exact for up to maxCountedTerms distinct terms. With more, their
// share of it has a standard error of about 0.4%.
func (s *Sizer) Bytes() (bytes int64) {
	for _, cost := range s.terms.costs {
		bytes += cost << s.terms.halvings
	}
	for _, x := range s.indexes {
		bytes += x.MemUsage()
	}
	return bytes
}

const maxCountedTerms = 1 << 17

// termCount samples the distinct terms, to estimate their total cost in bounded memory. It keeps
// the terms whose hashes begin with as many zero bits as halvings says, which is one in 2^halvings.
// Whenever the sample exceeds maxCountedTerms, it is halved again.
type termCount struct {
	costs    map[uint64]int64 // By hash.
	halvings int
	buf      []byte
}

func (c *termCount) add(dictionary uint32, word spelling) {
	c.buf = append(append(binary.BigEndian.AppendUint32(c.buf[:0], dictionary), byte(word.language)), word.text...)
	if hash := xxhash.Sum64(c.buf); bits.LeadingZeros64(hash) >= c.halvings {
		c.costs[hash] = word.cost()
	}
	if len(c.costs) > maxCountedTerms {
		c.halvings++
		maps.DeleteFunc(c.costs, func(hash uint64, _ int64) bool { return bits.LeadingZeros64(hash) < c.halvings })
	}
}

// countedVectors encodes vectors without storing them.
type countedVectors struct{ *vectorIndex }

func (v countedVectors) encode(dst []uint32, values *fieldValues, _ []uint32, _ text.Language) []uint32 {
	return append(dst, make([]uint32, len(values.vectors)/v.vectorBytes())...)
}
