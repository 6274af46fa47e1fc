package syntax

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/fsm/luavm/number"
)

// Error is a syntax error.
type Error struct {
	Line    int
	Message string
}

func (e *Error) Error() string { return fmt.Sprintf("%d: %s", e.Line, e.Message) }

// The kind of a keyword or an operator is its text. These are the other kinds.
const (
	kindName   = "<name>"
	kindNumber = "<number>"
	kindString = "<string>"
	kindEOF    = "<eof>"
)

type token struct {
	kind  string
	text  string // as error messages show it
	value any    // of a number or a string
}

// scanner splits source into tokens. It reports errors by panicking with an *Error.
type scanner struct {
	src  string
	more func() string // see Parse; nil at the end of the source
	pos  int
	line int
}

const eof = -1

func (s *scanner) peek(offset int) int {
	for s.pos+offset >= len(s.src) {
		if s.more == nil {
			return eof
		}
		if longer := s.more(); len(longer) > len(s.src) {
			s.src = longer
		} else {
			s.more = nil
		}
	}
	return int(s.src[s.pos+offset])
}

func (s *scanner) failNear(message, near string) {
	if near != "\x00" {
		near, _, _ = strings.Cut(near, "\x00")
		if len(near) == 1 && (near[0] < ' ' || near[0] == 127) {
			near = fmt.Sprintf("char(%d)", near[0])
		}
		message += " near '" + near + "'"
	}
	panic(&Error{s.line, message})
}

func (s *scanner) scan() token {
	s.skipSpace()
	start := s.pos
	switch c := s.peek(0); {
	case c == eof:
		return token{kind: kindEOF, text: kindEOF}
	case isLetter(c):
		s.skipWord()
		word := s.src[start:s.pos]
		if isKeyword(word) {
			return token{kind: word, text: word}
		}
		return token{kind: kindName, text: word}
	case isDigit(c), c == '.' && isDigit(s.peek(1)):
		return s.numeral()
	case c == '"', c == '\'':
		return s.quoted()
	case c == '[':
		level, open := s.bracket()
		if open {
			text := s.long(level, "string")
			equals := strings.Repeat("=", level)
			return token{kind: kindString, text: "[" + equals + "[" + text + "]" + equals + "]", value: text}
		}
		if level > 0 {
			s.failNear("invalid long string delimiter", s.src[start:start+1+level])
		}
	case c == '.':
		for s.peek(1) == '.' && s.pos < start+2 {
			s.pos++
		}
	case (c == '=' || c == '~' || c == '<' || c == '>') && s.peek(1) == '=':
		s.pos++
	}
	s.pos++
	s.peek(0) // Redis reads one byte ahead, which the reader function of load can observe
	return token{kind: s.src[start:s.pos], text: s.src[start:s.pos]}
}

func (s *scanner) skipSpace() {
	for {
		switch c := s.peek(0); {
		case isNewline(c):
			s.newline()
		case c == ' ', c == '\t', c == '\v', c == '\f':
			s.pos++
		case c == '-' && s.peek(1) == '-':
			s.pos += 2
			s.skipComment()
		default:
			return
		}
	}
}

func (s *scanner) skipComment() {
	if s.peek(0) == '[' {
		if level, open := s.bracket(); open {
			s.long(level, "comment")
			return
		}
	}
	for c := s.peek(0); c != eof && !isNewline(c); c = s.peek(0) {
		s.pos++
	}
}

func (s *scanner) skipWord() {
	for isLetter(s.peek(0)) || isDigit(s.peek(0)) {
		s.pos++
	}
}

// newline skips one line break: \n, \r, \r\n or \n\r.
func (s *scanner) newline() {
	if next := s.peek(1); isNewline(next) && next != s.peek(0) {
		s.pos++
	}
	s.pos++
	s.line++
}

func (s *scanner) numeral() token {
	start := s.pos
	for isDigit(s.peek(0)) || s.peek(0) == '.' {
		s.pos++
	}
	if s.peek(0)|0x20 == 'e' && (s.peek(1) == '+' || s.peek(1) == '-') {
		s.pos += 2
	}
	s.skipWord()
	text := s.src[start:s.pos]
	f, ok := number.Parse(text)
	if !ok {
		s.failNear("malformed number", text)
	}
	return token{kind: kindNumber, text: text, value: f}
}

func (s *scanner) quoted() token {
	quote := s.peek(0)
	text := []byte{byte(quote)}
	for s.pos++; s.peek(0) != quote; {
		switch c := s.peek(0); {
		case c == eof:
			s.failNear("unfinished string", kindEOF)
		case isNewline(c):
			s.failNear("unfinished string", string(text))
		case c == '\\':
			s.pos++
			text = s.escape(text)
		default:
			text = append(text, byte(c))
			s.pos++
		}
	}
	s.pos++
	whole := string(append(text, byte(quote)))
	return token{kind: kindString, text: whole, value: whole[1 : len(whole)-1]}
}

// escape appends the byte that the text after a backslash stands for.
func (s *scanner) escape(text []byte) []byte {
	c := s.peek(0)
	switch {
	case c == eof:
		return text
	case isNewline(c):
		s.newline()
		return append(text, '\n')
	case isDigit(c):
		c = 0
		for i := 0; i < 3 && isDigit(s.peek(0)); i++ {
			c = c*10 + s.peek(0) - '0'
			s.pos++
		}
		if c > 255 {
			s.failNear("escape sequence too large", string(text))
		}
		return append(text, byte(c))
	}
	s.pos++
	if i := strings.IndexByte("abfnrtv", byte(c)); i >= 0 {
		return append(text, "\a\b\f\n\r\t\v"[i])
	}
	return append(text, byte(c))
}

// bracket counts the equals signs after the bracket at the current position, and reports whether
// the same bracket follows them.
func (s *scanner) bracket() (level int, whole bool) {
	for s.peek(1+level) == '=' {
		level++
	}
	return level, s.peek(1+level) == s.peek(0)
}

// long reads a long string or comment from its opening bracket, and returns its contents.
func (s *scanner) long(level int, what string) string {
	if s.pos += level + 2; isNewline(s.peek(0)) {
		s.newline()
	}
	var text []byte
	for {
		c := s.peek(0)
		switch {
		case c == eof:
			s.failNear("unfinished long "+what, kindEOF)
		case isNewline(c):
			s.newline()
			text = append(text, '\n')
			continue
		case c == ']':
			if n, whole := s.bracket(); whole && n == level {
				s.pos += level + 2
				return string(text)
			}
		}
		text = append(text, byte(c))
		s.pos++
	}
}

func isKeyword(word string) bool {
	switch word {
	case "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in",
		"local", "nil", "not", "or", "repeat", "return", "then", "true", "until", "while":
		return true
	}
	return false
}

func isDigit(c int) bool   { return '0' <= c && c <= '9' }
func isLetter(c int) bool  { return c == '_' || 'a' <= c|0x20 && c|0x20 <= 'z' }
func isNewline(c int) bool { return c == '\n' || c == '\r' }
