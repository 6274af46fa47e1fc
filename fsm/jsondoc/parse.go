package jsondoc

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash" // Hashes only rule out duplicate names, so the seed affects no result.
	"slices"
	"strings"
	"unsafe"
)

// This file converts a client's JSON to canonical text, the form in which documents are stored. It
// has no white space, no duplicate names, and one spelling for each string and number. The rest of
// the package can therefore scan it without validation, and compare names byte by byte.

// Errors for documents beyond MaxDepth and MaxSize.
var (
	ErrDepth = errors.New("recursion limit exceeded: a document can be nested at most 128 levels deep")
	ErrSize  = errors.New("document too large: the limit is 512 MiB of JSON text")
)

var errDuplicates = errors.New("too many nested objects repeat a member name: remove the duplicates")

// Parse validates text according to RFC 8259, and returns its value. It does not retain text. If an
// object repeats a name, the last value takes the place of the first.
func Parse(text []byte) (Value, error) {
	p := parser{in: view(text)}
	if isPlainCanonical(p.in) {
		p.at = len(p.in)
	} else if p.value(0) {
		if p.peek(); p.at < len(p.in) {
			p.fail("trailing characters")
		}
	}
	if p.err != nil {
		return Value{}, p.err
	}
	s := p.since(0, 0)
	if len(s) > MaxSize {
		return Value{}, ErrSize
	}
	if len(s) > FlatSize && (Value{text: s}).IsContainer() {
		return load(s), nil
	}
	return Value{text: strings.Clone(s)}, nil
}

// Growth bounds by how many bytes the canonical form of text is longer. Only numbers with an
// exponent grow much: 1e15 becomes 1000000000000000.0. It decides whether a logged write runs, so a
// change needs a feature level.
func Growth(text []byte) (growth int) {
	const perNumber = 14
	for _, letter := range [...]byte{'e', 'E'} {
		for at := 0; ; {
			i := bytes.IndexByte(text[at:], letter)
			if at += i + 1; i < 0 || at == len(text) {
				break
			}
			if next := text[at]; at > 1 && isDigit(text[at-2]) && (isDigit(next) || next == '+' || next == '-') {
				growth = min(growth+perNumber, MaxSize)
			}
		}
	}
	return growth
}

// view returns b as a string, which is valid only until b changes.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// A parser converts its input to canonical text, which is out followed by in[copied:at]. Input that
// is already canonical is therefore never copied.
type parser struct {
	in         string
	out        []byte
	at, copied int
	rewritten  int64 // Bytes that deduplicate has read, which it does again at each level.
	err        error
}

// fail records a syntax error at the current position, and returns false.
func (p *parser) fail(problem string) bool {
	if p.at >= len(p.in) {
		problem = "EOF while parsing a value"
	}
	read := p.in[:min(p.at+1, len(p.in))]
	line, column := 1+strings.Count(read, "\n"), len(read)-1-strings.LastIndexByte(read, '\n')
	p.err = fmt.Errorf("%s at line %d column %d", problem, line, column)
	return false
}

// omit leaves in[start:at] out of the result. The caller may append a replacement to out.
func (p *parser) omit(start int) {
	if p.out == nil {
		p.out = make([]byte, 0, len(p.in)+Growth(unsafe.Slice(unsafe.StringData(p.in), len(p.in))))
	}
	p.out, p.copied = append(p.out, p.in[p.copied:start]...), p.at
}

// mark returns the current position in the input and in the result.
func (p *parser) mark() (in, out int) { return p.at, len(p.out) + p.at - p.copied }

// since returns the canonical text that follows a mark.
func (p *parser) since(in, out int) string {
	if p.copied <= in {
		return p.in[in:p.at]
	}
	p.omit(p.at)
	return view(p.out[out:])
}

// peek skips white space, and returns the next byte, or 0 at the end.
func (p *parser) peek() byte {
	if p.at < len(p.in) && p.in[p.at] > ' ' {
		return p.in[p.at]
	}
	return p.skipSpace()
}

func (p *parser) skipSpace() byte {
	start := p.at
	for c := p.current(); c == ' ' || c == '\n' || c == '\t' || c == '\r'; c = p.current() {
		p.at++
	}
	if p.at > start {
		p.omit(start)
	}
	return p.current()
}

func (p *parser) current() byte {
	if p.at < len(p.in) {
		return p.in[p.at]
	}
	return 0
}

func (p *parser) accept(c byte) bool {
	if p.peek() != c {
		return false
	}
	p.at++
	return true
}

func (p *parser) value(depth int) bool {
	switch c := p.peek(); {
	case c == '"':
		return p.string()
	case c == '-' || isDigit(c):
		return p.number()
	case c != '[' && c != '{':
		return p.literal()
	case depth == MaxDepth:
		p.err = ErrDepth
		return false
	case c == '[':
		return p.array(depth + 1)
	}
	return p.object(depth + 1)
}

func (p *parser) array(depth int) bool {
	if p.at++; p.accept(']') {
		return true
	}
	for p.value(depth) {
		if !p.accept(',') {
			return p.accept(']') || p.fail("expected `,` or `]`")
		}
	}
	return false
}

func (p *parser) object(depth int) bool {
	_, start := p.mark()
	if p.at++; p.accept('}') {
		return true
	}
	hashes := make([]uint64, 0, fewNames)
	for more := true; more; more = p.accept(',') {
		if p.peek() != '"' {
			return p.fail("key must be a string")
		}
		in, out := p.mark()
		if !p.string() {
			return false
		}
		hashes = append(hashes, hashName(p.since(in, out)))
		if !p.accept(':') {
			return p.fail("expected `:`")
		}
		if !p.value(depth) {
			return false
		}
	}
	if !p.accept('}') {
		return p.fail("expected `,` or `}`")
	}
	return !hasDuplicate(hashes) || p.deduplicate(start)
}

const fewNames = 64

// hashName returns the input of hasDuplicate for a name in canonical form.
func hashName(name string) uint64 { return maphash.String(seed, name) }

func hasDuplicate(hashes []uint64) bool {
	if len(hashes) > fewNames {
		slices.Sort(hashes)
		return len(slices.Compact(hashes)) < len(hashes)
	}
	var seen [8]uint64
	for i, h := range hashes {
		word, bit := &seen[h>>6&7], uint64(1)<<(h&63)
		if *word&bit != 0 && slices.Contains(hashes[:i], h) {
			return true
		}
		*word |= bit
	}
	return false
}

// maxRewritten limits parser.rewritten for a text of the given length.
func maxRewritten(length int) int64 { return 8*int64(length) + 1<<20 }

// deduplicate rewrites the object that has just ended, and that begins at out[start].
func (p *parser) deduplicate(start int) bool {
	p.omit(p.at)
	if p.rewritten += int64(len(p.out) - start); p.rewritten > maxRewritten(len(p.in)) {
		p.err = errDuplicates
		return false
	}
	var members []Member
	positions := map[Key]int{}
	for r := (run{text: string(p.out[start+1 : len(p.out)-1]), object: true}); r.more(); {
		m := r.next()
		if at, ok := positions[m.Key]; ok {
			members[at] = m
		} else {
			positions[m.Key] = len(members)
			members = append(members, m)
		}
	}
	p.out = p.out[:start+1]
	for _, m := range members {
		p.out = append(appendMember(p.out, m), ',')
	}
	p.out[len(p.out)-1] = '}'
	return true
}
