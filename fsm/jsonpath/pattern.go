package jsonpath

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// This file matches regular expressions for the operator =~ of JSONPath filters. The work counts
// against the command's Budget of steps, which stops it at the same point on every replica.
//
// A match cannot be interrupted, so it is charged beforehand for its worst case: the size of the
// program times the length of the subject. Patterns are compiled during evaluation, not with the
// path, because they may come from the document.

const maxPatternBytes = 4096

var errPattern = errors.New("regular expression too long: the limit is 4096 bytes")

type pattern struct {
	re   *regexp.Regexp // Nil for an invalid pattern, which matches nothing.
	size int64
}

func (b *Budget) matches(subject, source string) bool {
	p, ok := b.patterns[source]
	if !ok {
		if b.patterns == nil {
			b.patterns = map[string]pattern{}
		}
		p = b.compile(source)
		b.patterns[source] = p
	}
	return p.re != nil && b.Spend(4+p.size*int64(len(subject)+1)/4) && p.re.MatchString(subject)
}

func (b *Budget) compile(source string) pattern {
	if len(source) > maxPatternBytes {
		b.Fail(errPattern)
	}
	if !b.Spend(parseSteps(source)) {
		return pattern{}
	}
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return pattern{}
	}
	p := pattern{size: programSize(tree)}
	if b.Spend(64 * p.size) {
		p.re, _ = regexp.Compile(source) // It has been parsed successfully.
	}
	return p
}

// parseSteps prices the parsing of a pattern. A Unicode class copies a table, and a range that
// ignores case visits each of its characters.
func parseSteps(source string) int64 {
	count := func(s string) int64 { return int64(strings.Count(source, s)) }
	steps := 256 + 32*int64(len(source)) + 10_000*(count(`\p`)+count(`\P`))
	if count("(?") > 0 && (count(`\x{`) > 0 || utf8.RuneCountInString(source) < len(source)) {
		steps += 200_000 * count("-")
	}
	return steps
}

// programSize estimates the number of instructions without expanding repetitions.
func programSize(re *syntax.Regexp) int64 {
	size := int64(1)
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return int64(len(re.Rune))
	case syntax.OpRepeat:
		return size * int64(max(re.Min, re.Max, 1))
	}
	return size
}
