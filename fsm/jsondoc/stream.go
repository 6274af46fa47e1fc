package jsondoc

import (
	"errors"
	"strings"
)

// A Stream parses a text that arrives in pieces, and accepts the same texts as Parse. It is slower,
// but never holds the text beside the value, so a node can load any document that it could store.
type Stream struct {
	open  []openContainer
	value Value  // The value since the last delimiter. It may refer to token.
	token []byte // The text since the last delimiter.

	long   []byte // If token is long, the start of its buffer, which has the member's key before it.
	unread int    // The bytes of the text from the current piece on.

	inString, escaped bool

	size       int64 // Of the canonical text so far.
	rewritable int64 // See parser.rewritten.
}

type openContainer struct {
	Builder
	key    Key // Of the next member.
	filled bool
	hashes []uint64
}

var errSyntax = errors.New("the text is not valid JSON")

// NewStream returns a Stream for a text of the given length.
func NewStream(length int) *Stream { return &Stream{unread: length, rewritable: maxRewritten(length)} }

// Add parses the next piece, and does not retain it. After an error, the Stream is unusable.
func (s *Stream) Add(piece []byte) error {
	start := 0
	for i, c := range piece {
		switch {
		case s.inString:
			s.inString, s.escaped = s.escaped || c != '"', !s.escaped && c == '\\'
		case c == '"':
			s.inString = true
		case structural[c] || c == ':':
			s.extend(piece[start:i])
			start = i + 1
			if err := s.endToken(); err != nil {
				return err
			}
			if err := s.delimiter(c); err != nil {
				return err
			}
		}
	}
	s.extend(piece[start:])
	s.unread -= len(piece)
	return nil
}

// extend appends to the token. A long one grows in large steps, because unused pages cost nothing.
func (s *Stream) extend(text []byte) {
	const step = 8
	if need := len(s.token) + len(text); need > cap(s.token) && need > FlatSize {
		size, key := max(len(s.token)+s.unread, need), ""
		for size/step > need {
			size /= step
		}
		if n := len(s.open); n > 0 && s.open[n-1].key != "" {
			key = string(s.open[n-1].key) + ":"
		}
		s.long = append(make([]byte, 0, len(key)+size), key...)
		s.token = append(s.long[len(key):], s.token...)
	}
	s.token = append(s.token, text...)
}

// takeLong returns the text of m, or "" unless its value is the unchanged text of a long token. It
// copies that only if much of the buffer would be wasted.
func (s *Stream) takeLong(m Member) string {
	buf, size := s.long, m.size()-1
	if buf == nil {
		return ""
	}
	if s.long, s.token = nil, nil; size <= FlatSize || size > cap(buf) || size < len(buf) || view(buf[len(buf):size]) != m.Value.text {
		return ""
	}
	if size < cap(buf)/8*7 {
		return string(buf[:size])
	}
	return view(buf[:size])
}

// Value returns the result after the last piece.
func (s *Stream) Value() (Value, error) {
	switch err := s.endToken(); {
	case err != nil:
		return Value{}, err
	case len(s.open) > 0 || !s.value.Exists():
		return Value{}, errSyntax
	case s.value.Size() > MaxSize:
		return Value{}, ErrSize
	}
	if text := s.takeLong(Member{Value: s.value}); text != "" {
		return Value{text: text}, nil
	}
	return Value{strings.Clone(s.value.text), s.value.tree}, nil
}

// endToken parses the scalar before a delimiter, if there is one.
func (s *Stream) endToken() error {
	p := parser{in: strings.Trim(view(s.token), " \t\r\n")}
	if s.token = s.token[:0]; p.in == "" {
		return nil
	}
	if s.value.Exists() || !p.value(0) || p.at < len(p.in) {
		return errSyntax
	}
	s.value = Value{text: p.since(0, 0)}
	s.size += int64(s.value.Size())
	return nil
}

func (s *Stream) delimiter(c byte) error {
	if s.size++; s.size > 3*MaxSize { // The sizes in a tree would soon overflow.
		return ErrSize
	}
	if c == '[' || c == '{' {
		return s.begin(Value{text: string(c)}.Kind())
	}
	if len(s.open) == 0 {
		return errSyntax
	}
	top, v := &s.open[len(s.open)-1], s.value
	s.value = Value{}
	switch text := s.takeLong(Member{top.key, v}); {
	case c == ':' && top.object && top.key == "" && v.Kind() == String:
		top.key = Key(strings.Clone(v.text))
		top.hashes = append(top.hashes, hashName(v.text))
		return nil
	case c == ':':
		return errSyntax
	case v.Exists() && top.object == (top.key != ""):
		top.addText(Member{top.key, v}, text)
		top.key, top.filled = "", true
	case v.Exists() || c == ',' || top.filled || top.key != "":
		return errSyntax
	}
	if c == ',' {
		return nil
	}
	return s.end(c == '}')
}

func (s *Stream) begin(k Kind) error {
	switch {
	case s.value.Exists():
		return errSyntax
	case len(s.open) == MaxDepth:
		return ErrDepth
	}
	if s.long != nil { // It was only white space.
		s.long, s.token = nil, nil
	}
	s.open = append(s.open, openContainer{Builder: NewBuilder(k)})
	return nil
}

// end completes the innermost container.
func (s *Stream) end(object bool) (err error) {
	top := &s.open[len(s.open)-1]
	if top.object != object {
		return errSyntax
	}
	if s.value, s.open = top.Value(), s.open[:len(s.open)-1]; !hasDuplicate(top.hashes) {
		return nil
	}
	if s.rewritable -= int64(s.value.Size()); s.rewritable < 0 {
		return errDuplicates
	}
	s.value, err = Parse(s.value.AppendText(nil))
	return err
}
