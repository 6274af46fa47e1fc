package timeseries

import (
	"slices"

	"github.com/quorate/quorate/internal/wire"
)

// This file implements the option LATEST of TS.MGET, TS.MRANGE and TS.MREVRANGE. A compaction rule
// downsamples a source series into a destination, but writes a time bucket only once it has closed.
// LATEST also returns the value of the bucket that is still open.
//
// LATEST needs the open bucket of each destination's source, which may be in another shard. A shard
// then lists such rules in its response to the query (its "part"). The client's node reads their
// buckets from the sources' shards, and repeats the query with them (Gather). Nothing is locked or
// transferred.
//
// A source must be read before its destination. If the bucket closes in between, the destination
// has its final value. In the opposite order, neither read would return that bucket.

// These kinds are sent only between nodes, from rules.StandaloneSeries on.
const (
	// openBuckets reads the open buckets of the encoded rules in its only argument.
	openBuckets Kind = 0x40
	// withBuckets is added to another kind. The first argument then holds results of openBuckets, and
	// each part begins with the rules whose buckets are still missing.
	withBuckets Kind = 0x80
)

// ruleKeys identifies a rule. It is encoded as a Result whose group is the source.
type ruleKeys struct{ source, destination string }

func (k ruleKeys) result() Result { return Result{Key: k.destination, group: k.source} }

// parseInternal is ParseQuery for openBuckets and withBuckets.
func parseInternal(kind Kind, args [][]byte) (q *Query, err error) {
	if len(args) == 0 {
		return nil, errMalformed
	}
	if kind == openBuckets {
		q = &Query{kind: kind}
	} else if q, err = (Dialect{}).ParseQuery(kind&^withBuckets, args[1:]); err != nil {
		return nil, err
	}
	all, err := Merge(args[:1])
	q.buckets = make(map[ruleKeys]Rows, len(all))
	for _, r := range all {
		q.buckets[ruleKeys{r.group, r.Key}] = r.rows
	}
	return q, err
}

// selectSources is Select for openBuckets. All shards get all rules, and each picks those whose
// source it serves.
func (q *Query) selectSources(shard Shard) (matches []Match) {
	for k := range q.buckets {
		m := Match{key: k.destination}
		if m.findSource(shard, []byte(k.source)); !m.remote {
			matches = append(matches, m)
		}
	}
	return matches
}

func (m *Match) findSource(shard Shard, key []byte) {
	s, served := shard.find(key)
	if m.from, m.remote = string(key), !served; s != nil {
		m.source = s.clone()
	}
}

func (m *Match) rule() ruleKeys { return ruleKeys{m.from, m.key} }

// openBucket returns the sample that LATEST may add to a match, if there is one.
func (q *Query) openBucket(m Match) (Sample, bool) {
	if m.source != nil {
		return m.source.openBucket([]byte(m.from), []byte(m.key))
	}
	if rows := q.buckets[m.rule()]; m.remote && len(rows.times) > 0 {
		return Sample{rows.times[0], rows.values[0]}, true
	}
	return Sample{}, false
}

// missingBuckets encodes the rules whose sources must be read first.
func (q *Query) missingBuckets(matches []Match) (b []byte) {
	for _, m := range matches {
		if _, known := q.buckets[m.rule()]; m.remote && !known && len(b) <= maxPartBytes {
			r := m.rule().result()
			b = r.appendTo(b)
		}
	}
	return b
}

// Gather returns the results of a query, sorted by key. ask sends the arguments of ParseQuery to all
// shards, and returns their parts. It must fail once the query has timed out.
func Gather(kind Kind, args [][]byte, ask func(Kind, [][]byte) ([][]byte, error)) ([]Result, error) {
	for buckets := []byte(nil); len(buckets) <= maxPartBytes; {
		parts, err := ask(kind|withBuckets, append([][]byte{buckets}, args...))
		if err != nil {
			return nil, err
		}
		var missing []byte
		for i, part := range parts {
			r := wire.Reader{Rest: part}
			if missing = append(missing, r.Bytes()...); r.Bad {
				return nil, errMalformed
			}
			parts[i] = r.Rest
		}
		if len(missing) == 0 {
			return merge(parts, true)
		}
		if len(missing) > maxPartBytes {
			break
		}
		if parts, err = ask(openBuckets, [][]byte{missing}); err != nil {
			return nil, err
		}
		buckets = append(buckets, slices.Concat(parts...)...)
	}
	return nil, errTooLarge
}
