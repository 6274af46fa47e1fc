package filter

import (
	"encoding/json"
	"strconv"
	"strings"
)

// This file serves the FILTER option of VSIM, which tests the JSON attributes of the elements in a
// vector set. Attributes are stored as the client's text, which need not be valid JSON. Each
// evaluation therefore scans that text for the members that it needs, and skips the others.

// maxListItems bounds the memory of a list, which is many times that of its text.
const maxListItems = 1 << 16

// A scanner reads the literals of expressions and of JSON attributes.
type scanner struct{ rest string }

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func (s *scanner) takeWhile(accept func(byte) bool) (taken string) {
	n := 0
	for n < len(s.rest) && accept(s.rest[n]) {
		n++
	}
	taken, s.rest = s.rest[:n], s.rest[n:]
	return taken
}

func (s *scanner) skipSpace() {
	s.takeWhile(func(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' })
}

// take consumes token if it comes next.
func (s *scanner) take(token string) (ok bool) {
	s.skipSpace()
	s.rest, ok = strings.CutPrefix(s.rest, token)
	return ok
}

// field returns the first member of a JSON object with the given name. As in Redis, the text after
// that member need not be valid.
func (s *scanner) field(name string) (value, bool) {
	for more := s.take("{"); more; more = s.take(",") {
		s.skipSpace()
		if !strings.HasPrefix(s.rest, `"`) {
			break
		}
		member, ok := s.quoted()
		if !ok || !s.take(":") {
			break
		}
		if unquote(member) == name {
			return s.literal(true)
		}
		s.skipValue()
	}
	return value{}, false
}

// skipValue advances to the comma or bracket that follows a JSON value.
func (s *scanner) skipValue() {
	for depth := 0; s.rest != ""; {
		switch c := s.rest[0]; {
		case c == '"':
			if _, ok := s.quoted(); !ok {
				s.rest = ""
			}
			continue
		case depth == 0 && (c == ',' || c == ']' || c == '}'):
			return
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		}
		s.rest = s.rest[1:]
	}
}

// literal reads a scalar or a list. Inner lists, if allowed, are read as empty, because no operator
// can inspect them.
func (s *scanner) literal(nested bool) (value, bool) {
	if !s.take("[") {
		return s.scalar()
	}
	v := value{kind: listKind}
	for !s.take("]") {
		item, ok := s.scalar()
		if !ok && nested && strings.HasPrefix(s.rest, "[") {
			s.skipValue()
			item, ok = value{kind: listKind}, true
		}
		if !ok || len(v.list) == maxListItems {
			return v, false
		}
		if v.list = append(v.list, item); !s.take(",") {
			return v, s.take("]")
		}
	}
	return v, true
}

func (s *scanner) scalar() (value, bool) {
	switch s.skipSpace(); {
	case s.rest == "":
		return value{}, false
	case s.rest[0] == '"' || s.rest[0] == '\'':
		text, ok := s.quoted()
		if !ok {
			return value{}, false
		}
		return value{kind: stringKind, text: unquote(text)}, true
	case s.rest[0] == '-' || isDigit(s.rest[0]):
		return s.number()
	case s.take("true"):
		return boolean(true), true
	case s.take("false"):
		return boolean(false), true
	}
	return value{kind: nullKind}, s.take("null")
}

func (s *scanner) number() (value, bool) {
	start, signAllowed := s.rest, true
	n, err := strconv.ParseFloat(s.takeWhile(func(c byte) bool {
		sign := signAllowed && (c == '-' || c == '+')
		signAllowed = c == 'e' || c == 'E'
		return sign || signAllowed || isDigit(c) || c == '.'
	}), 64)
	if err != nil {
		s.rest = start
	}
	return value{number: n}, err == nil
}

// quoted consumes a string, and returns it with its quotes. The next byte is the opening quote.
func (s *scanner) quoted() (text string, ok bool) {
	for i := 1; i < len(s.rest); i++ {
		switch s.rest[i] {
		case '\\':
			i++
		case s.rest[0]:
			text, s.rest = s.rest[:i+1], s.rest[i+1:]
			return text, true
		}
	}
	return "", false
}

var toDoubleQuoted = strings.NewReplacer(`\\`, `\\`, `\"`, `\"`, `\'`, `'`, `"`, `\"`)

// unquote removes the quotes, and decodes the escapes if all of them are valid.
func unquote(text string) string {
	text = text[1 : len(text)-1]
	if !strings.Contains(text, `\`) {
		return text
	}
	var decoded string
	if json.Unmarshal([]byte(`"`+toDoubleQuoted.Replace(text)+`"`), &decoded) != nil {
		return text
	}
	return decoded
}
