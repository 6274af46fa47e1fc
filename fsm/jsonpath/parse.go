package jsonpath

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/fsm/jsondoc"
)

// Limits of a path. Its length is not limited, so that every member can be addressed.
const (
	maxParts   = 4096 // Selectors and conditions.
	maxNesting = 32   // Filters and parentheses inside each other.
)

var rootPath, legacyRootPath = &Path{}, &Path{legacy: true}

// Parse parses a JSONPath, which is "$" or starts with "$." or "$[", or else a legacy path.
func Parse(text string) (*Path, error) {
	switch text {
	case "$":
		return rootPath, nil
	case ".":
		return legacyRootPath, nil
	}
	p := parser{in: text}
	if !utf8.ValidString(text) {
		p.fail("expected valid UTF-8")
	}
	path := &Path{segments: make([]segment, 0, min(strings.Count(text, ".")+strings.Count(text, "["), 8))}
	if path.legacy = !p.accept("$") || !p.atSegment(); path.legacy {
		if p.at = 0; p.current() != '.' && p.current() != '[' {
			path.segments = append(path.segments, segment{selector: p.shorthand()})
		}
	}
	if path.segments = p.segments(path.segments); p.at < len(text) {
		p.fail("expected `.` or `[`")
	}
	if p.err != nil {
		return nil, p.err
	}
	return path, nil
}

// A parser reads a path. After its first error, it behaves as if the input had ended.
type parser struct {
	in             string
	at             int
	parts, nesting int
	err            error
}

func (p *parser) fail(problem string) {
	if p.err == nil {
		p.err = fmt.Errorf("invalid JSON path at position %d, near %.32q: %s", p.at+1, p.in[p.at:], problem)
	}
}

func (p *parser) current() byte {
	if p.err != nil || p.at == len(p.in) {
		return 0
	}
	return p.in[p.at]
}

func (p *parser) accept(token string) bool {
	if p.err != nil || !strings.HasPrefix(p.in[p.at:], token) {
		return false
	}
	p.at += len(token)
	return true
}

// peek skips white space, and returns the next byte.
func (p *parser) peek() byte {
	for c := p.current(); c == ' ' || c == '\t' || c == '\n' || c == '\r'; c = p.current() {
		p.at++
	}
	return p.current()
}

// token is accept after white space.
func (p *parser) token(token string) bool { return p.peek() == token[0] && p.accept(token) }

func (p *parser) expect(token string) {
	if !p.token(token) {
		p.fail("expected `" + token + "`")
	}
}

func (p *parser) countPart() {
	if p.parts++; p.parts > maxParts {
		p.fail("a path can have at most 4096 selectors and conditions")
	}
}

// atSegment reports whether a segment follows, and if so, skips the white space before it.
func (p *parser) atSegment() bool {
	start := p.at
	if c := p.peek(); c == '.' || c == '[' {
		return true
	}
	p.at = start
	return false
}

func (p *parser) segments(dst []segment) []segment {
	for p.atSegment() {
		dot := p.accept(".")
		s := segment{descend: dot && p.accept(".")}
		if p.accept("[") {
			for s.selector = p.selector(); p.token(","); {
				s.others = append(s.others, p.selector())
			}
			p.expect("]")
		} else {
			s.selector = p.shorthand()
		}
		dst = append(dst, s)
	}
	return dst
}

// shorthand parses what follows a dot.
func (p *parser) shorthand() selector {
	if p.countPart(); p.accept("*") {
		return selector{kind: byFilter}
	}
	name := p.word()
	if name == "" {
		p.fail("expected a name")
	}
	return selector{kind: byName, key: jsondoc.KeyOf(name)}
}

// word parses an unquoted name. Unlike RFC 9535, it accepts punctuation that has no other meaning.
func (p *parser) word() string {
	start := p.at
	for c := p.current(); c > ' ' && strings.IndexByte(`.[]()*,'"\=!<>&|?~`, c) < 0; c = p.current() {
		p.at++
	}
	word := p.in[start:p.at]
	if word != "" && p.current() == '(' {
		p.fail(fmt.Sprintf("the function %.32s() is not supported", word))
	}
	return word
}

func (p *parser) selector() selector {
	p.countPart()
	switch c := p.peek(); {
	case c == '"' || c == '\'':
		return selector{kind: byName, key: jsondoc.KeyOf(p.quoted())}
	case p.accept("*"):
		return selector{kind: byFilter}
	case p.accept("?"):
		return selector{kind: byFilter, filter: p.filter()}
	}
	index, ok := p.integer()
	if !p.token(":") {
		if !ok {
			p.fail("expected a quoted name, an index, a slice, `*` or `?`")
		}
		return selector{kind: byIndex, index: index}
	}
	s := &slice{start: index, hasStart: ok, step: 1}
	if s.end, s.hasEnd = p.integer(); p.token(":") {
		if step, ok := p.integer(); ok {
			s.step = step
		}
	}
	return selector{kind: bySlice, slice: s}
}

// integer parses an optional integer, and clamps it to a magnitude that no array reaches.
func (p *parser) integer() (int32, bool) {
	const maxExact = 1<<53 - 1
	negative := p.token("-")
	start, n := p.at, int64(0)
	for c := p.current(); '0' <= c && c <= '9' && n <= maxExact; c = p.current() {
		n, p.at = n*10+int64(c-'0'), p.at+1
	}
	if n > maxExact || negative && n == 0 || p.at > start+1 && p.in[start] == '0' {
		p.at = start
		p.fail("invalid index")
	}
	if n = min(n, jsondoc.MaxSize); negative {
		n = -n
	}
	return int32(n), p.at > start
}

func (p *parser) quoted() string {
	quote := p.current()
	var text []byte
	for p.at++; p.current() != quote; {
		switch c := p.current(); {
		case c < ' ':
			p.fail("expected a closing quote")
			return ""
		case c != '\\':
			text, p.at = append(text, c), p.at+1
		case p.accept(`\'`):
			text = append(text, '\'')
		default:
			r, size := jsondoc.Unescape(p.in[p.at:])
			if size == 0 {
				p.fail("invalid escape; write a backslash as two")
			}
			text, p.at = utf8.AppendRune(text, r), p.at+size
		}
	}
	p.at++
	return string(text)
}
