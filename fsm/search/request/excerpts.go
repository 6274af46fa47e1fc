package request

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/search/excerpt"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file parses HIGHLIGHT and SUMMARIZE. Source: Redis's page "Highlighting".

const (
	maxFragments, maxFragmentWords = 1000, 10_000
	maxExcerptClauses              = 16
	maxMarkerBytes                 = 256
)

// readMarker reads a tag or separator, which a result may repeat for each word.
func (p *searchParser) readMarker() string {
	marker := p.Text()
	if len(marker) > maxMarkerBytes {
		p.Failf("A tag or separator has %d bytes, and the limit is %d", len(marker), maxMarkerBytes)
	}
	return marker
}

func (p *searchParser) readHighlight() {
	open, closing := "<b>", "</b>"
	for _, s := range p.readExcerptClause(func() bool {
		found := p.Accept("TAGS")
		if found {
			open, closing = p.readMarker(), p.readMarker()
		}
		return found
	}) {
		s.Open, s.Close = open, closing
	}
}

func (p *searchParser) readSummarize() {
	summary := excerpt.Summary{Fragments: 3, Words: 20, Separator: "... "}
	for _, s := range p.readExcerptClause(func() bool {
		switch {
		case p.Accept("FRAGS"):
			summary.Fragments = p.Int(1, maxFragments)
		case p.Accept("LEN"):
			summary.Words = p.Int(1, maxFragmentWords)
		case p.Accept("SEPARATOR"):
			summary.Separator = p.readMarker()
		default:
			return false
		}
		return true
	}) {
		s.Summary = summary
	}
}

// readExcerptClause reads FIELDS and the options that accept consumes, and returns the fields' styles.
func (p *searchParser) readExcerptClause(accept func() bool) (styles []*excerpt.Style) {
	if p.excerptClauses++; p.excerptClauses > maxExcerptClauses {
		p.Failf("Too many HIGHLIGHT and SUMMARIZE clauses: a query can have %d", maxExcerptClauses)
	}
	named := map[*schema.Field]bool{}
	for more := true; more; more = accept() {
		if !p.Accept("FIELDS") {
			continue
		}
		for _, name := range p.List() {
			f := p.schema.Field(strings.TrimPrefix(name, "@"))
			if named[f] = true; f == nil || f.Type != schema.Text {
				p.Failf("Property `%.80s` is not a TEXT field of the schema", name)
			}
		}
	}
	if p.Excerpts == nil {
		p.Excerpts = map[*schema.Field]*excerpt.Style{}
	}
	for _, f := range p.schema.Fields {
		if f.Type == schema.Text && (len(named) == 0 || named[f]) {
			if p.Excerpts[f] == nil {
				p.Excerpts[f] = &excerpt.Style{}
			}
			styles = append(styles, p.Excerpts[f])
		}
	}
	return styles
}

func (p *searchParser) checkExcerpts() {
	switch s := p.schema; {
	case p.Excerpts == nil:
	case slices.Contains(s.Options, "NOHL") || s.NoOffsets:
		p.Failf("Cannot use highlight/summarize because NOOFFSETS or NOHL was specified at index level")
	case s.JSON && !p.NoContent && (p.returned == nil || p.Dialect > 2):
		p.Failf("HIGHLIGHT and SUMMARIZE cannot change JSON text: name the fields in RETURN, and use dialect 1 or 2")
	}
}
