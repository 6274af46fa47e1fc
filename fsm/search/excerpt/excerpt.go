// Package excerpt marks the matching words of a text, and selects the passages around them.
//
// It splits the text again for each result. Storing the offset of every word in the index would spare
// that, but would cost memory in all documents, for the few that a query returns.
package excerpt

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/text"
)

// A Style defines the highlighting and summary of one field.
type Style struct {
	Open, Close string // They surround each matching word.
	Summary
}

// A Summary selects passages. The zero value keeps the whole text.
type Summary struct {
	Fragments, Words int
	Separator        string // It follows each fragment that has a match.
}

type word struct {
	start, end int
	hit        string // The word in lower case if it matches, and otherwise "".
}

// wordBytes is the memory that a query is charged for each word, including spare slice capacity.
const wordBytes = 64

// A fragment is a range of words.
type fragment struct{ from, to, distinct, hits int }

// Format applies the style to a text, in which the words of hits match. Errors go to m.
func (s *Style) Format(m *meter.Meter, source string, hits map[string]bool) string {
	words := split(m, source, hits)
	out := output{m: m}
	defer func() { m.Keep(-wordBytes*len(words) - out.Len()) }()
	if s.Fragments == 0 || len(words) == 0 {
		out.passage(s, source, 0, words)
		return out.String()
	}
	for _, f := range s.choose(m, words) {
		out.passage(s, source[:words[f.to-1].end], words[f.from].start, words[f.from:f.to])
		if f.hits > 0 {
			out.add(s.Separator)
		}
	}
	return out.String()
}

func split(m *meter.Meter, source string, hits map[string]bool) (words []word) {
	for at, n := 0, 0; at < len(source) && m.Scanned(n); at += max(n, 1) {
		var spelling string
		if spelling, n = text.CutWord(source[at:]); n > 0 && m.Keep(wordBytes) {
			if spelling = text.Fold(spelling); !hits[spelling] {
				spelling = ""
			}
			words = append(words, word{at, at + n, spelling})
		}
	}
	return words
}

// choose returns the fragments with the most distinct hits, in the order of the text. Without any hit,
// it returns the beginning.
func (s Summary) choose(m *meter.Meter, words []word) (best []fragment) {
	better := func(a, b fragment) int { return cmp.Or(b.distinct-a.distinct, b.hits-a.hits, a.from-b.from) }
	for i := 0; i < len(words) && m.Work(1); i++ {
		if words[i].hit != "" {
			f := cluster(words[:min(i+s.Words, len(words))], i)
			at, _ := slices.BinarySearchFunc(best, f, better)
			best = slices.Insert(best, at, f)
			m.Work(f.hits)
			best, i = best[:min(len(best), s.Fragments)], f.to-1
		}
	}
	if best == nil {
		return []fragment{{to: min(s.Words, len(words))}}
	}
	slices.SortFunc(best, func(a, b fragment) int { return a.from - b.from })
	for i, free := 0, 0; i < len(best); i++ {
		f, next := &best[i], len(words)
		if i+1 < len(best) {
			next = best[i+1].from
		}
		context := (s.Words - (f.to - f.from)) / 2
		f.from, f.to = max(f.from-context, free), min(f.to+context, next)
		free = f.to
	}
	return best
}

// cluster returns the fragment from a hit to the last hit in words.
func cluster(words []word, from int) fragment {
	f, seen := fragment{from: from}, map[string]bool{}
	for i := from; i < len(words); i++ {
		if hit := words[i].hit; hit != "" {
			f.to, f.hits, seen[hit] = i+1, f.hits+1, true
		}
	}
	f.distinct = len(seen)
	return f
}

// output charges the query for its text, which long tags can make much larger than the source.
type output struct {
	strings.Builder
	m *meter.Meter
}

func (o *output) add(parts ...string) {
	for _, s := range parts {
		if o.m.Keep(len(s)) && o.m.Scanned(len(s)) {
			o.WriteString(s)
		}
	}
}

// passage adds source[at:], which has the given words.
func (o *output) passage(s *Style, source string, at int, words []word) {
	for _, w := range words {
		if w.hit != "" {
			o.add(source[at:w.start], s.Open, source[w.start:w.end], s.Close)
			at = w.end
		}
	}
	o.add(source[at:])
}
