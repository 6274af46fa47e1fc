package schema

import (
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/search/text"
)

// This file holds an index's synonym groups (FT.SYNUPDATE). A search for a word also matches the
// other words of its groups.
//
// Queries expand synonyms. Indexing each word under its groups would make queries a little faster, but
// every change to a group would then rebuild the index.

// Synonyms relates words and their groups.
type Synonyms struct {
	Groups map[string][]string // By word.
	Words  map[string][]string // By group.
}

type lazySynonyms struct {
	pairs  []string
	tables atomic.Pointer[Synonyms]
}

// WithSynonyms returns a schema with the same fields. In pairs, groups and words alternate.
func (s *Schema) WithSynonyms(pairs []string) *Schema {
	with := *s
	with.synonyms = &lazySynonyms{pairs: pairs}
	return &with
}

// Synonyms builds the tables on first use, so that loading groups one by one does not rebuild them.
func (s *Schema) Synonyms() Synonyms {
	if s.synonyms == nil {
		return Synonyms{}
	}
	if s.synonyms.tables.Load() == nil { // Concurrent queries build equal tables.
		s.synonyms.tables.Store(new(relate(s.synonyms.pairs)))
	}
	return *s.synonyms.tables.Load()
}

func relate(pairs []string) Synonyms {
	groups, words := map[string][]string{}, map[string][]string{}
	for ; len(pairs) >= 2; pairs = pairs[2:] {
		group, word := pairs[0], text.Fold(pairs[1]) // The catalog has only the lower case.
		groups[word], words[group] = append(groups[word], group), append(words[group], word)
	}
	return Synonyms{groups, words}
}

// AddSynonyms returns pairs with the words that a group still lacks. It does not change pairs.
func AddSynonyms(pairs []string, group string, words []string) []string {
	known := map[string]bool{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i] == group {
			known[pairs[i+1]] = true
		}
	}
	pairs = slices.Clip(pairs)
	for _, word := range words {
		if word = text.Lower(word); !known[word] {
			known[word], pairs = true, append(pairs, group, word)
		}
	}
	return pairs
}
