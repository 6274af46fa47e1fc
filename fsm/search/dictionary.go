package search

import (
	"cmp"
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file has the inverted index for full-text and tag search. It maps each term to the documents
// that contain it, and finds terms by spelling, stem or pattern. A document in turn stores its
// terms in order, as 32-bit numbers called cells, from which it can be scored and removed. A query
// may pause to let writes run, so terms can change while it visits them.

// A dictionary indexes a TEXT or TAG field. Each cell is the number of a term, or gap.
type dictionary struct {
	stalled bool // See Indexes.stall.

	field     *schema.Field
	stopWords map[string]bool
	grow      func(int64)    // Counts the memory of terms.
	count     func(spelling) // If it is set, it gets the terms instead; see Sizer.

	terms  table[*term]
	byText map[spelling]*term
	sorted tree[*term]
	byStem map[string]*term // The first of the terms that have this stem but differ from it.
}

// gap separates the strings of a JSON array.
const gap = math.MaxUint32

// A spelling includes the language, because that determines the stem.
type spelling struct {
	text     string
	language text.Language
}

// A term is a word or tag.
type term struct {
	spelling
	docs     docSet
	sameStem *term
	number   uint32
}

func newDictionary(s *schema.Schema, f *schema.Field, grow func(int64)) *dictionary {
	return &dictionary{
		field: f, stopWords: s.StopWords, grow: grow, byText: map[spelling]*term{}, byStem: map[string]*term{},
		sorted: newTree(func(a, b *term) bool {
			return cmp.Or(strings.Compare(a.text, b.text), cmp.Compare(a.language, b.language)) < 0
		}),
	}
}

func (d *dictionary) cellBytes() int { return 3 }

func (s spelling) cost() int64 { return int64(168 + len(s.text)) }

func (d *dictionary) stem(t *term) string {
	if d.field.Type == schema.Tag || d.field.NoStem {
		return t.text
	}
	return t.language.Stem(t.text)
}

func (d *dictionary) intern(s spelling) uint32 {
	if d.stalled {
		s.text = "-" // The current document needs no more terms, because a later pass removes this field.
	}
	if t := d.byText[s]; t != nil {
		return t.number
	}
	if d.count != nil {
		d.count(s)
		return 0
	}
	t := &term{spelling: spelling{strings.Clone(s.text), s.language}, number: d.terms.add()}
	*d.terms.at(t.number), d.byText[t.spelling] = t, t
	itemsOf(d.sorted).Set(t)
	if stem := d.stem(t); stem != t.text {
		t.sameStem, d.byStem[stem] = d.byStem[stem], t
	}
	d.grow(t.cost())
	return t.number
}

func (d *dictionary) forget(t *term) {
	d.terms.remove(t.number)
	delete(d.byText, t.spelling)
	itemsOf(d.sorted).Delete(t)
	d.grow(-t.cost())
	stem := d.stem(t)
	if stem == t.text {
		return
	}
	first := d.byStem[stem]
	link := &first
	for *link != t {
		link = &(*link).sameStem
	}
	if *link = t.sameStem; first == nil {
		delete(d.byStem, stem)
	} else {
		d.byStem[stem] = first
	}
}

func (d *dictionary) encode(dst []uint32, v *fieldValues, _ []uint32, language text.Language) []uint32 {
	for i, s := range v.texts {
		if d.field.Type == schema.Tag {
			dst = d.encodeTags(dst, s)
			continue
		}
		if i > 0 {
			dst = append(dst, gap)
		}
		if s == "" && d.field.IndexEmpty {
			dst = append(dst, d.intern(spelling{}))
		}
		for word := range text.Words(s) {
			if !d.stopWords[word] {
				dst = append(dst, d.intern(spelling{word, language}))
			}
		}
	}
	return dst
}

func (d *dictionary) encodeTags(dst []uint32, s string) []uint32 {
	for more := true; more; {
		tag := s
		if more = d.field.Separator != ""; more {
			tag, s, more = strings.Cut(s, d.field.Separator)
		}
		if tag = query.TrimTag(tag); !d.field.CaseSensitive {
			tag = text.Fold(tag)
		}
		if tag != "" || d.field.IndexEmpty {
			dst = append(dst, d.intern(spelling{text: tag}))
		}
	}
	return dst
}

func (d *dictionary) replace(doc uint32, old, next []uint32) {
	each := func(cells []uint32, visit func(*term)) {
		for _, cell := range cells {
			if cell != gap && *d.terms.at(cell) != nil {
				visit(*d.terms.at(cell))
			}
		}
	}
	each(old, func(t *term) { t.docs.remove(doc) })
	each(next, func(t *term) { t.docs.add(doc) })
	each(old, func(t *term) {
		if t.docs.empty() {
			d.forget(t)
		}
	})
}

// expand visits the terms that match a pattern. visit may pause.
func (d *dictionary) expand(m *meter.Meter, p query.Pattern, visit func(*term)) {
	if p.Match == query.Exact || p.Match == query.Stemmed {
		for _, t := range d.forms(p) {
			visit(t)
		}
		return
	}
	prefix, matches := matcher(m, p)
	ascend(d.sorted, &term{spelling: spelling{text: prefix}}, func(t *term) bool {
		if !strings.HasPrefix(t.text, prefix) {
			return false
		}
		if matches(t.text) {
			visit(t)
		}
		return m.Scanned(len(t.text))
	})
}

// forms returns the terms that are the word itself, its stem, or another word with that stem.
func (d *dictionary) forms(p query.Pattern) (found []*term) {
	exact := func(s string) {
		itemsOf(d.sorted).Ascend(&term{spelling: spelling{text: s}}, func(t *term) bool {
			if t.text == s {
				found = append(found, t)
			}
			return t.text == s
		})
	}
	if exact(p.Text); p.Match == query.Exact || d.field.NoStem {
		return found
	}
	if p.Stem != p.Text {
		exact(p.Stem)
	}
	for t := d.byStem[p.Stem]; t != nil; t = t.sameStem {
		if t.text != p.Text {
			found = append(found, t)
		}
	}
	return found
}

// matcher returns the text with which all matches of a pattern start, and a test for those terms.
func matcher(m *meter.Meter, p query.Pattern) (prefix string, matches func(string) bool) {
	switch p.Match {
	case query.Suffix:
		return "", func(s string) bool { return strings.HasSuffix(s, p.Text) }
	case query.Infix:
		return "", func(s string) bool { return strings.Contains(s, p.Text) }
	case query.Wildcard:
		proceed := func() bool { return m.Work(1) }
		return text.LiteralPrefix(p.Text), func(s string) bool { return text.MatchWildcard(p.Text, s, proceed) }
	case query.Fuzzy:
		word := []rune(p.Text)
		return "", func(s string) bool { return s != "" && text.WithinDistance(word, s, int(p.Distance)) }
	default:
		return p.Text, func(string) bool { return true }
	}
}
