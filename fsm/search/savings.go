package search

// This file serves eviction under maxmemory. Evicting a key also shrinks the search indexes that
// contain it, so the primary counts that memory when it decides how many keys to evict.

// Savings estimates by how much deleting some keys would lower Indexes.MemUsage. Unlike Indexes.Cost,
// it includes the words that no other document has, which can be most of an index.
type Savings struct {
	indexes *Indexes
	uses    map[*term]termUses
}

// termUses counts the added documents that contain a term.
type termUses struct {
	count int
	last  *document
}

// Savings returns an empty estimate. It is valid until the indexes change.
func (s *Indexes) Savings() Savings { return Savings{s, map[*term]termUses{}} }

// Add returns how many more bytes deleting another key would free.
func (s Savings) Add(db int, key string) int64 {
	bytes := s.indexes.Cost(db, key)
	for _, x := range s.indexes.all {
		d := x.byKey[key]
		if d == nil || x.Def.DB != db || x.err != nil {
			continue
		}
		for i, f := range x.fields {
			if words, ok := f.(*dictionary); ok {
				bytes += s.addTerms(words, d, d.field(i))
			}
		}
	}
	return bytes
}

// addTerms ignores frequent terms, which take little memory for each document.
func (s Savings) addTerms(words *dictionary, d *document, cells []uint32) (bytes int64) {
	for _, cell := range cells {
		if cell == gap {
			continue
		}
		t := *words.terms.at(cell)
		if t == nil || t.docs.many != nil {
			continue
		}
		if uses := s.uses[t]; uses.last != d {
			if s.uses[t] = (termUses{uses.count + 1, d}); uses.count+1 == len(t.docs.few) {
				bytes += t.cost()
			}
		}
	}
	return bytes
}
