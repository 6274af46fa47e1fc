package luagen

import (
	"regexp"
	"slices"
)

// tokenPattern matches a token and the white space after it. It takes comments and long strings
// apart, so those get damaged too.
var tokenPattern = regexp.MustCompile(
	`(?s)(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|\.{1,3}|[=~<>]=|--|.)\s*`)

var strayTokens = []string{
	"and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local",
	"nil", "not", "or", "repeat", "return", "then", "true", "until", "while", "goto", "name",
	"+", "-", "*", "/", "%", "^", "#", "==", "~=", "<=", ">", "=", "(", ")", "{", "}", "[", "]",
	";", ":", "::", ",", ".", "..", "...", "1", "1x", "0x", "1e+", "1.2.3", `"s"`, `"`, "'", "[[",
	"]]", "[=", "--[[", "[[s]]", `"\300"`, "\n(", "~", "!", "@", "$", "&", "\\", "?", "\x01", "\xe9",
}

// damage changes one or two tokens of the output from start on. The result may still compile, so
// the grammar must not run it.
func (g *generator) damage(start int) {
	tokens := tokenPattern.FindAllString(string(g.out[start:]), -1)
	for range g.between(1, 2) {
		if len(tokens) == 0 {
			break
		}
		i, stray := g.rand.IntN(len(tokens)), " "+pick(g.rand, strayTokens)+" "
		switch g.rand.IntN(6) {
		case 0:
			tokens = slices.Delete(tokens, i, i+1)
		case 1:
			tokens[i] = stray
		case 2:
			tokens = slices.Insert(tokens, i, stray)
		case 3:
			tokens = slices.Insert(tokens, i, tokens[i]+" ")
		case 4:
			j := min(i+1, len(tokens)-1)
			tokens[i], tokens[j] = tokens[j], tokens[i]
		case 5:
			tokens = tokens[:i]
		}
	}
	g.out = g.out[:start]
	for _, token := range tokens {
		g.spans = append(g.spans, span{start: len(g.out), end: len(g.out) + len(token)})
		g.out = append(g.out, token...)
	}
	g.separated = false
}
