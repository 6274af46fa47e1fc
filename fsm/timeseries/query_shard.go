package timeseries

import (
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file runs one shard's part of a query that selects series by label: TS.QUERYINDEX, TS.MGET,
// TS.MRANGE or TS.MREVRANGE. The client's node merges the parts of all shards.
//
// A shard clones the matching series under its lock, and reads their samples without it. Releasing
// the lock between series would shorten the pause, but could miss a series that is renamed meanwhile.
//
// The option LATEST adds one sample to a series that is the destination of a compaction rule: the
// time bucket that is still open, which is computed from the rule's source series. If the source is
// in another shard, the part lists that rule instead of results. The client's node then reads the
// buckets with an internal query of the kind openBuckets, and repeats the query with them in
// Query.buckets (see Gather). If Query.buckets is nil, the caller cannot do that, and such a query
// fails.

// maxPartBytes is below the largest frame between nodes.
const maxPartBytes = 128 << 20

// A Shard is the data from which a query selects.
type Shard struct {
	DB      *keyspace.DB
	Serves  func(slot uint16) bool
	Expired func(*keyspace.Entry) bool
}

// find returns the series at key or nil, and whether the shard serves that key.
func (s Shard) find(key []byte) (_ *Series, served bool) {
	slot := hashslot.Of(key)
	if !s.Serves(slot) {
		return nil, false
	}
	if e := s.DB.Find(slot, key); e != nil && !s.Expired(e) {
		return Of(e), true
	}
	return nil, true
}

// A Match is a selected series. It does not refer to the keyspace.
type Match struct {
	key            string
	series, source *Series // Nil unless the query needs them.
	from           string  // The key of the source, with LATEST.
	remote         bool    // Another shard serves that key.
}

// LimitMemory makes the query ask m before it allocates much.
func (q *Query) LimitMemory(m interface{ Hold(bytes int64) error }) { q.span.Memory = m }

// appendResult encodes a result for a part.
func (q *Query) appendResult(b []byte, r *Result) ([]byte, error) {
	const numberBytes = 10 // The longest encoding.
	if size := len(b) + numberBytes*(len(r.rows.times)+len(r.rows.values)); size > cap(b) {
		if size += len(b) / 2; !q.span.hold(size, new(Budget)) {
			return nil, q.span.tooLarge()
		}
		b = append(make([]byte, 0, size), b...)
	}
	if b = r.appendTo(b); len(b) > maxPartBytes {
		return nil, errTooLarge
	}
	return b, nil
}

// Select returns the series that pass all filters. The caller holds the shard's read lock.
func (q *Query) Select(shard Shard) (matches []Match, err error) {
	if q.kind == openBuckets {
		return q.selectSources(shard), nil
	}
	f := q.narrowest(shard.DB)
	var name []byte
	for _, value := range f.values {
		keys, n := shard.DB.WithLabel(keyspace.Label{Name: f.name, Value: value})
		matches = slices.Grow(matches, n)
		for key := range keys {
			name = append(name[:0], key...)
			s, _ := shard.find(name)
			if s == nil || !q.passes(s.Labels()) {
				continue
			}
			m := Match{key: key}
			if q.kind != QueryIndex {
				m.series = s.clone()
			}
			if from := s.LinksAt(name).Source; q.span.Latest && from != nil {
				m.findSource(shard, from)
			}
			if m.remote && q.buckets == nil {
				return nil, ErrSourceElsewhere
			}
			matches = append(matches, m)
		}
	}
	return matches, nil
}

// narrowest returns the indexed filter with the fewest keys. Select looks up those keys in the
// shard's index of labels, and checks the other filters only on them.
func (q *Query) narrowest(db *keyspace.DB) (best filter) {
	fewest := math.MaxInt
	for _, f := range q.filters {
		total := 0
		for _, value := range f.values {
			_, n := db.WithLabel(keyspace.Label{Name: f.name, Value: value})
			total += n
		}
		if f.indexed() && total < fewest {
			best, fewest = f, total
		}
	}
	return best
}

func (q *Query) passes(labels []keyspace.Label) bool {
	return !slices.ContainsFunc(q.filters, func(f filter) bool {
		_, found := slices.BinarySearch(f.values, valueOf(labels, f.name))
		return found == f.negated
	})
}

// Part evaluates the matches, and returns the shard's input for Merge. It calls pause before
// each series, and stops if that returns an error.
//
// A part is a sequence of encoded Results. If the query carries buckets for LATEST, the part starts
// with a field that lists the rules whose buckets are missing, and ends there if there are any.
// With GROUPBY (reduces), the shard combines the series of each group itself, and sends the
// reducer's states instead of all samples.
func (q *Query) Part(matches []Match, pause func() error) (b []byte, _ error) {
	if q.buckets != nil && q.kind != openBuckets {
		missing := q.missingBuckets(matches)
		if b = wire.AppendBytes(b, missing); len(missing) > 0 {
			return b, nil
		}
	}
	if q.reduces() {
		all, _, err := q.reduceMatches(matches, func(int64) error { return pause() })
		for i := 0; i < len(all) && err == nil; i++ {
			b, err = q.appendResult(b, &all[i])
		}
		return b, err
	}
	budget := FullBudget
	for _, m := range matches {
		if err := pause(); err != nil {
			return nil, err
		}
		r, err := q.evaluate(m, &budget)
		if err == nil {
			b, err = q.appendResult(b, &r)
		}
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

// Run evaluates the query on a shard that serves all slots, and returns the input for Reply. It
// also returns the steps to charge a script. All replicas get the same outcome.
func (q *Query) Run(shard Shard) (all []Result, steps int64, err error) {
	matches, err := q.Select(shard)
	for _, m := range matches {
		if q.kind == MRange || q.kind == MRevRange {
			steps += int64(m.series.MemUsage()) / bytesPerStep
		}
		if m.source != nil {
			steps += int64(m.source.MemUsage()) / bytesPerStep
		}
	}
	if err == nil && q.reduces() {
		all, read, err := q.reduceMatches(matches, limitInput)
		return all, steps + read, err
	}
	slices.SortFunc(matches, func(a, b Match) int { return strings.Compare(a.key, b.key) })
	budget := FullBudget
	for i := 0; i < len(matches) && err == nil; i++ {
		var r Result
		if r, err = q.evaluate(matches[i], &budget); err == nil && !budget.spend(len(r.labels)) {
			err = errTooLarge
		}
		all = append(all, r)
	}
	return all, steps + int64(FullBudget-budget), err
}

// limitInput bounds the values that Run reduces, because no timeout can interrupt it.
func limitInput(read int64) error {
	if read > 100_000_000 {
		return errTooLarge
	}
	return nil
}

func (q *Query) evaluate(m Match, budget *Budget) (r Result, err error) {
	if r.Key = m.key; q.kind == QueryIndex {
		return r, nil
	}
	open, filled := q.openBucket(m)
	if q.kind == openBuckets {
		if r = m.rule().result(); filled {
			r.rows.add(open)
		}
		return r, nil
	}
	s := m.series.withBucket(open, filled)
	r.labels, r.group = q.shown(s.Labels()), valueOf(s.Labels(), q.groupBy)
	if q.kind != MGet {
		r.rows, err = q.span.Evaluate(s, budget)
	} else if last, exists := s.Last(); exists {
		r.rows.add(last)
	}
	return r, err
}

// shown returns the labels for the reply.
func (q *Query) shown(labels []keyspace.Label) (shown []keyspace.Label) {
	if q.withLabels {
		return labels
	}
	for _, name := range q.selected {
		shown = append(shown, keyspace.Label{Name: name, Value: valueOf(labels, name)})
	}
	return shown
}
