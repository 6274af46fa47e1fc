package query

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/fsm/search/text"
)

// A scanner consumes the text of a query. After the first error, it is at the end.
type scanner struct {
	source, rest string
	err          error
	closedQuote  int // The length of rest at the last string that atQuoted has found.
}

const spaces = " \t\r\n\v\f"

func (s *scanner) offset() int { return len(s.source) - len(s.rest) }

func (s *scanner) fail(err error) {
	if s.err == nil && err != nil {
		s.rest, s.err = "", err
	}
}

// syntax reports a syntax error at the current position.
func (s *scanner) syntax(format string, args ...any) {
	near := s.rest
	if near == "" {
		near = "the end"
	}
	s.fail(fmt.Errorf("Syntax error at offset %d near %.20s: %s", s.offset(), near, fmt.Sprintf(format, args...)))
}

// at skips spaces, and reports whether a token follows.
func (s *scanner) at(token string) bool {
	s.rest = strings.TrimLeft(s.rest, spaces)
	return len(s.rest) >= len(token) && strings.EqualFold(s.rest[:len(token)], token)
}

// accept is like at, and consumes the token.
func (s *scanner) accept(token string) bool {
	found := s.at(token)
	if found {
		s.rest = s.rest[len(token):]
	}
	return found
}

// attached is like accept, but allows no space before the token.
func (s *scanner) attached(token string) (found bool) {
	s.rest, found = strings.CutPrefix(s.rest, token)
	return found
}

// acceptAll consumes a sequence of tokens, or nothing.
func (s *scanner) acceptAll(tokens ...string) bool {
	start := s.rest
	for _, token := range tokens {
		if !s.accept(token) {
			s.rest = start
			return false
		}
	}
	return true
}

func (s *scanner) expect(token string) {
	if !s.accept(token) {
		s.syntax("expected %q", token)
	}
}

// atWord reports whether a word starts exactly here.
func (s *scanner) atWord() bool {
	return s.rest != "" && (!text.IsSeparator(s.rest[0]) || s.rest[0] == '\\' && len(s.rest) > 1)
}

func (s *scanner) word() string {
	word, n := text.CutWord(s.rest)
	if s.rest = s.rest[n:]; n == 0 {
		s.syntax("expected a word")
	}
	return word
}

// indexUnescaped returns the position of the first byte of s that is in set and not escaped, or len(s).
func indexUnescaped(s, set string) int {
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' {
			i++
		} else if strings.IndexByte(set, s[i]) >= 0 {
			return i
		}
	}
	return len(s)
}

// until consumes text up to an unescaped byte of set, and returns it with its escapes.
func (s *scanner) until(set string) string {
	n := indexUnescaped(s.rest, set)
	raw := s.rest[:n]
	s.rest = s.rest[n:]
	return raw
}

// atQuoted reports whether a string in the given quotes starts exactly here.
func (s *scanner) atQuoted(quote string) bool {
	after, found := strings.CutPrefix(s.rest, quote)
	if found && s.closedQuote != len(s.rest) && indexUnescaped(after, quote) < len(after) {
		s.closedQuote = len(s.rest)
	}
	return found && s.closedQuote == len(s.rest)
}

// quoted consumes the string that atQuoted has found, and returns its content with its escapes.
func (s *scanner) quoted() string {
	quote := s.rest[:1]
	s.rest = s.rest[1:]
	defer s.expect(quote)
	return s.until(quote)
}
