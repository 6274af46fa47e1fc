package search

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/internal/wire"
)

// This file computes relevance. Source: Redis's page "Scoring documents". All expansions of a stem or
// pattern count as one word, whose statistics shards can add up. The form that the query has used
// adds a bonus, so that it ranks above the others with its stem.

// Statistics has the number of documents, their total length, and then the number of documents for
// each of a query's words, followed by those for their exact forms.
type Statistics []uint64

const statisticsHeader = 2

// Append encodes the statistics.
func (s Statistics) Append(dst []byte) []byte { return wire.AppendNumbers(dst, s...) }

// Add adds the encoded statistics of another shard.
func (s *Statistics) Add(encoded []byte) {
	for i, r := 0, (wire.Reader{Rest: encoded}); len(r.Rest) > 0; i++ {
		if i == len(*s) {
			*s = append(*s, 0)
		}
		(*s)[i] += r.Number()
	}
}

// Statistics returns the shard's statistics for a request.
func (r *Reader) Statistics(req *request.Request) Statistics {
	return newEvaluation(r, req).statistics()
}

// prepareScoring lists the counted clauses, and adds one for the exact form of each stemmed word.
func (e *evaluation) prepareScoring() {
	var exact []*clause
	for _, word := range e.root.Words() {
		c, p := e.clauses[word], word.Patterns[0]
		e.counted = append(e.counted, c)
		if p.Match != query.Stemmed || !e.m.Keep(8*len(c.Fields)) {
			continue
		}
		fields := c.Fields
		if p.Stem != p.Text { // Such a word counts twice, but only where it is stemmed.
			fields = slices.DeleteFunc(slices.Clone(fields), func(f *schema.Field) bool { return f.NoStem })
		}
		c.exact = e.prepare(&query.Node{Op: query.Word, Fields: fields, Patterns: []query.Pattern{{Text: p.Text}}})
		exact = append(exact, c.exact)
	}
	e.counted = append(e.counted, exact...)
}

func (e *evaluation) statistics() Statistics {
	s := Statistics{uint64(e.totals.docs), uint64(e.totals.length)}
	for _, c := range e.counted {
		s = append(s, e.served(c.docs).GetCardinality())
	}
	return s
}

// A scorer computes the scores of one query.
type scorer struct {
	*evaluation
	ranks         bool
	averageLength float64
}

// newScorer uses the shard's own statistics if stats does not belong to the query.
func newScorer(e *evaluation, stats Statistics) *scorer {
	s := &scorer{evaluation: e, ranks: e.root.Ranks()}
	if !e.request.NeedsStatistics() {
		return s
	}
	if len(stats) != statisticsHeader+len(e.counted) {
		stats = e.statistics()
	}
	// The statistics may be older than the matches, and so may not count them.
	docs := float64(max(stats[0], 1))
	s.averageLength = float64(max(stats[1], 1)) / docs
	for i, c := range e.counted {
		with := float64(max(stats[statisticsHeader+i], 1))
		if e.request.Scorer == request.BM25Std || e.request.Scorer == request.BM25StdTanh {
			c.idf = math.Log(1 + (docs-with+0.5)/(with+0.5))
		} else {
			c.idf = math.Logb(1 + (docs+1)/with)
		}
	}
	for _, c := range e.counted {
		// As in Redis, a word that is its own stem counts only once, with its own rarity.
		if c.exact != nil && c.Patterns[0].Stem == c.Patterns[0].Text {
			c.exact.idf -= c.idf
		}
	}
	return s
}

func (s *scorer) score(d *document) float64 {
	name := s.request.Scorer
	if name == request.Hamming {
		return s.hamming(d)
	}
	if name == request.DocScore || !s.ranks {
		return d.score
	}
	s.words.scan(&s.m, d)
	s.m.Work(len(s.clauses))
	switch sum := s.sum(s.root, d, false); {
	case name == request.DisMax || sum == 0:
		return sum
	case name == request.BM25Std:
		return d.score * sum
	case name == request.BM25StdTanh:
		return math.Tanh(d.score * sum / float64(s.request.TanhFactor))
	case name == request.TFIDF:
		return d.score * sum / cmp.Or(s.highestFrequency(d), 1) / s.root.spread(&s.m, d)
	case name == request.TFIDFDocNorm:
		return d.score * sum / float64(max(d.length, 1)) / s.root.spread(&s.m, d)
	default:
		return d.score * sum / s.root.spread(&s.m, d)
	}
}

// sum adds up the words of the clauses that the scanned document satisfies. Within a clause
// that has a weight, each other condition counts as 1.
func (s *scorer) sum(c *clause, d *document, weighted bool) (sum float64) {
	if c.Op == query.Word {
		return c.Weight * (s.word(c, d) + s.word(c.exact, d))
	}
	if c.Op == query.Not || c.Op == query.And && c != s.root && !c.has(d) {
		return 0
	}
	if weighted = weighted || c.Weighted; weighted && len(c.children) == 0 && c.has(d) {
		return c.Weight
	}
	for _, child := range c.children {
		if part := s.sum(child, d, weighted); c.Op == query.Or && s.request.Scorer == request.DisMax {
			sum = max(sum, part)
		} else {
			sum += part
		}
	}
	return c.Weight * sum
}

// word returns the score of one word in the scanned document. c may be nil.
func (s *scorer) word(c *clause, d *document) float64 {
	if c == nil {
		return 0
	}
	const k1 = float64(float32(1.2)) // Redis's scores show that it uses single precision.
	switch f := c.frequency; s.request.Scorer {
	case request.BM25Std, request.BM25StdTanh:
		const b = 0.75
		return c.idf * f * (k1 + 1) / (f + k1*(1-b+b*float64(d.length)/s.averageLength))
	case request.BM25:
		const b = 0.5
		return c.idf * f / (f + k1*(1-b+b*s.averageLength))
	case request.DisMax:
		return f
	default:
		return c.idf * f
	}
}

// highestFrequency returns the weighted count of the document's most frequent word.
func (s *scorer) highestFrequency(d *document) (highest float64) {
	counts := map[string]float64{}
	for i, f := range s.x.Schema.Fields {
		if f.Type != schema.Text {
			continue
		}
		for _, cell := range d.field(i) {
			if cell != gap && s.m.Work(1) {
				word := (*s.x.fields[i].(*dictionary).terms.at(cell)).text
				counts[word] += f.Weight
				highest = max(highest, counts[word])
			}
		}
	}
	return highest
}

func (s *scorer) hamming(d *document) float64 {
	c, ok := s.content(d)
	if !ok || s.request.Payload == "" {
		return 0
	}
	payload, err := c.load(s.x.Schema.PayloadField, false)
	if s.m.Fail(err); !s.m.Scanned(len(payload.Str)) || len(payload.Str) != len(s.request.Payload) {
		return 0
	}
	differing := 0
	for i := range len(payload.Str) {
		differing += bits.OnesCount8(payload.Str[i] ^ s.request.Payload[i])
	}
	return 1 / float64(1+differing)
}
