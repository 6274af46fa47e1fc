package text

import (
	"strings"
	"unicode/utf8"
)

// MaxPattern is the length in bytes of the longest wildcard pattern or fuzzy word.
const MaxPattern = 128

// WithinDistance reports whether at most limit insertions, deletions and substitutions of characters
// turn a into b. a has at most MaxPattern characters.
func WithinDistance(a []rune, b string, limit int) bool {
	if len(b) < len(a)-limit || len(b) > utf8.UTFMax*(len(a)+limit) {
		return false
	}
	var row [MaxPattern + 1]int16
	for i := range len(a) + 1 {
		row[i] = int16(i)
	}
	for _, c := range b {
		diagonal := row[0]
		row[0]++
		best := row[0]
		for i, other := range a {
			if other != c {
				diagonal++
			}
			diagonal, row[i+1] = row[i+1], min(diagonal, row[i]+1, row[i+1]+1)
			best = min(best, row[i+1])
		}
		if int(best) > limit {
			return false
		}
	}
	return int(row[len(a)]) <= limit
}

// LiteralPrefix returns text with which all matches of a wildcard pattern start.
func LiteralPrefix(pattern string) string {
	if i := strings.IndexAny(pattern, `*?\`); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

// MatchWildcard reports whether s matches a pattern, in which "?" stands for one character, "*" for
// any number, and a backslash escapes. After a mismatch, it retries with the last "*" covering one
// more character. That can take long, so it calls proceed before each retry, and gives up if that
// returns false.
func MatchWildcard(pattern, s string, proceed func() bool) bool {
	star, resume := -1, 0
	for p, i := 0, 0; ; {
		escape := 0
		if p+1 < len(pattern) && pattern[p] == '\\' {
			escape = 1
		}
		switch more := p < len(pattern); {
		case more && pattern[p] == '*':
			p++
			star, resume = p, i
		case i == len(s):
			return !more
		case more && pattern[p] == '?':
			_, size := utf8.DecodeRuneInString(s[i:])
			p, i = p+1, i+size
		case more && pattern[p+escape] == s[i]:
			p, i = p+escape+1, i+1
		case star < 0 || !proceed():
			return false
		default:
			_, size := utf8.DecodeRuneInString(s[resume:])
			resume += size
			p, i = star, resume
		}
	}
}
