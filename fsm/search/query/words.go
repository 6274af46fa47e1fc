package query

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file parses the conditions on TEXT and TAG fields.

var errEmpty = errors.New("Use `INDEXEMPTY` in field creation in order to index and query for empty strings")

// atNegativeNumber reports whether a "-" is a sign, and so part of a word.
func (p *parser) atNegativeNumber() bool {
	return len(p.rest) > 1 && p.rest[0] == '-' && '0' <= p.rest[1] && p.rest[1] <= '9'
}

func (p *parser) atWildcard() bool {
	after, found := strings.CutPrefix(p.rest, "w")
	return found && (&scanner{rest: after}).atQuoted("'")
}

func (p *parser) wildcard() Pattern {
	p.expect("w")
	defer p.needDialect2("a wildcard pattern")
	raw := p.quoted()
	if name, found := strings.CutPrefix(raw, "$"); found {
		if value, defined := p.Params[name]; defined {
			raw = value
		}
	}
	return Pattern{Match: Wildcard, Text: raw}
}

// affix returns the kind of a pattern that has a "*" before it, after it, both or neither.
func affix(before, after bool) Match {
	switch {
	case before && after:
		return Infix
	case before:
		return Suffix
	case after:
		return Prefix
	}
	return Exact
}

// usable reports whether a pattern is long enough to match anything. It refuses one that is too long.
func (p *parser) usable(pattern Pattern) bool {
	m := pattern.Match
	if (m == Wildcard || m == Fuzzy) && len(pattern.Text) > text.MaxPattern {
		p.syntax("a wildcard pattern or fuzzy word can have %d bytes", text.MaxPattern)
	}
	return m != Prefix && m != Suffix && m != Infix || len(pattern.Text) >= p.MinPrefix
}

// textOperand parses a term. In dialect 1, consecutive words are one operand.
func (p *parser) textOperand() *Node {
	plain := p.Dialect == 1 && p.atPlainWord()
	terms := []*Node{p.term()}
	for plain && !p.atEnd() && p.atPlainWord() {
		terms = append(terms, p.term())
	}
	return p.join(And, terms...)
}

func (p *parser) wordOrParam() string {
	switch {
	case p.attached("$"):
		return text.Unescape(p.param())
	case p.atNegativeNumber() && p.attached("-"):
		return "-" + p.word()
	}
	return p.word()
}

func (p *parser) term() *Node {
	switch {
	case p.atWildcard():
		return p.wordNode(p.wildcard())
	case p.at("%"):
		return p.fuzzy()
	}
	before := p.attached("*")
	switch {
	case p.atPhrase():
		raw := p.quoted()
		if match := affix(before, p.attached("*")); match != Exact {
			return p.wordNode(Pattern{Match: match, Text: text.Unescape(raw)})
		}
		return p.phrase(raw)
	case before && !p.atWord() && !strings.HasPrefix(p.rest, "$"):
		if p.inField {
			p.syntax(`expected a word after "*"`)
		} else if p.operators+p.parentheses > 0 {
			p.needDialect2(`a nested "*"`)
		}
		return p.node(Everything)
	}
	isParam := strings.HasPrefix(p.rest, "$")
	pattern := Pattern{Text: p.wordOrParam()}
	pattern.Match = affix(before, p.attached("*"))
	expands := pattern.Match == Exact && !p.Verbatim
	if expands && !p.NoStems {
		pattern.Match = Stemmed
	}
	n := p.wordNode(pattern)
	if n == nil && isParam { // A stop word must not let a parameter remove its condition.
		return p.node(Nothing)
	}
	if n != nil && expands {
		p.addSynonyms(n)
	}
	return n
}

func (p *parser) addSynonyms(n *Node) {
	synonyms, word := p.schema.Synonyms(), n.Patterns[0].Text
	for _, group := range synonyms.Groups[word] {
		if p.nodes += len(synonyms.Words[group]); p.nodes > MaxNodes {
			p.syntax("a query can have %d terms, including synonyms", MaxNodes)
			return
		}
		for _, other := range synonyms.Words[group] {
			if other != word {
				n.Patterns = append(n.Patterns, Pattern{Text: other})
			}
		}
	}
}

func (p *parser) fuzzy() *Node {
	const maxDistance = 3
	pattern := Pattern{Match: Fuzzy}
	for pattern.Distance < maxDistance && p.accept("%") {
		pattern.Distance++
	}
	p.skipPunctuation()
	pattern.Text = p.wordOrParam()
	for range pattern.Distance {
		p.expect("%")
	}
	return p.wordNode(pattern)
}

func (p *parser) phrase(raw string) *Node {
	if raw == "" {
		return p.wordNode(Pattern{})
	}
	var words []*Node
	for word := range text.Words(raw) {
		if words = append(words, p.wordNode(Pattern{Text: word})); p.err != nil {
			break
		}
	}
	n := p.join(And, words...)
	if n != nil {
		n.Slop, n.InOrder, n.sealed = 0, true, true
	}
	return n
}

func (p *parser) wordNode(pattern Pattern) *Node {
	pattern.Text = text.Fold(pattern.Text)
	switch {
	case !p.usable(pattern):
		return p.node(Nothing)
	case pattern.Match > Stemmed:
	case p.schema.StopWords[pattern.Text] && !p.NoStopWords:
		return nil
	case pattern.Text == "" && p.inField && !slices.ContainsFunc(p.fields, func(f *schema.Field) bool { return f.IndexEmpty }):
		p.fail(errEmpty)
	case pattern.Match == Stemmed:
		pattern.Stem = p.Language.Stem(pattern.Text)
	}
	n := p.node(Word)
	n.Fields, n.Patterns = p.fields, []Pattern{pattern}
	return n
}

// tags parses "tag | ... }".
func (p *parser) tags(f *schema.Field) *Node {
	n := p.node(Tags)
	for more := true; more; more = p.accept("|") {
		isParam := p.at("$")
		pattern := p.tag()
		if !f.CaseSensitive {
			pattern.Text = text.Fold(pattern.Text)
		}
		if !p.usable(pattern) {
			continue
		}
		if pattern.Match == Exact && pattern.Text == "" && !f.IndexEmpty && !isParam {
			p.fail(errEmpty)
		}
		n.Patterns = append(n.Patterns, pattern)
	}
	p.expect("}")
	return n
}

func (p *parser) tag() (pattern Pattern) {
	before := p.accept("*")
	switch {
	case !before && p.atWildcard():
		return p.wildcard()
	case p.atPhrase():
		pattern.Text = text.Unescape(p.quoted())
	default:
		pattern.Text = p.tagWords()
	}
	if pattern.Match = affix(before, p.attached("*")); pattern.Match == Exact {
		pattern.Text = TrimTag(pattern.Text)
	}
	return pattern
}

// tagWords parses the words and parameters of a tag without quotes, and the spaces between them.
func (p *parser) tagWords() string {
	var tag strings.Builder
	for first, hasParam := true, false; ; first = false {
		start := p.rest
		isParam := p.at("$") && (first || hasParam || p.atDefinedParam())
		gap, word := start[:len(start)-len(p.rest)], ""
		if isParam && p.attached("$") {
			if word, hasParam = p.param(), true; p.until(spaces+"*|{}") != "" {
				p.syntax("a parameter must be a whole word of a tag")
			}
		} else if word = p.until(spaces + "*|{}"); word == "" {
			if first {
				p.syntax("expected a tag")
			}
			return tag.String()
		}
		if !first {
			tag.WriteString(gap)
		}
		tag.WriteString(text.Unescape(word))
	}
}

// atDefinedParam reports whether the "$" here starts a parameter, unlike that of "under $5".
func (p *parser) atDefinedParam() bool {
	name, _ := text.CutWord(p.rest[1:])
	_, defined := p.Params[name]
	return defined
}

// TrimTag removes the spaces around a tag, which are not indexed.
func TrimTag(tag string) string { return strings.Trim(tag, spaces) }
