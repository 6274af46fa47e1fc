package shebang

import (
	"encoding/hex"
	"strings"
)

// splitArgs splits a line into words with the quoting of redis-cli. It reports
// false for unbalanced quotes.
func splitArgs(line string) (words []string, ok bool) {
	i := 0
	for {
		for i < len(line) && isSpace(line[i]) {
			i++
		}
		if i == len(line) {
			return words, true
		}
		var word []byte
		for i < len(line) && !isSpace(line[i]) {
			if c := line[i]; c != '"' && c != '\'' {
				word = append(word, c)
				i++
				continue
			}
			var part []byte
			if part, i, ok = quoted(line, i); !ok {
				return nil, false
			}
			word = append(word, part...)
			if i < len(line) && !isSpace(line[i]) {
				return nil, false
			}
		}
		words = append(words, string(word))
	}
}

// quoted reads a quoted string that begins at i and returns where it ends.
func quoted(line string, i int) (text []byte, end int, ok bool) {
	quote := line[i]
	for i++; i < len(line); i++ {
		c := line[i]
		switch {
		case c == quote:
			return text, i + 1, true
		case c == '\\' && quote == '\'':
			if i+1 < len(line) && line[i+1] == '\'' {
				i++
				c = '\''
			}
		case c == '\\' && i+3 < len(line) && line[i+1] == 'x':
			if b, err := hex.DecodeString(line[i+2 : i+4]); err == nil {
				c = b[0]
				i += 3
				break
			}
			i++
			c = 'x'
		case c == '\\' && i+1 < len(line):
			i++
			c = line[i]
			if at := strings.IndexByte("nrtba", c); at >= 0 {
				c = "\n\r\t\b\a"[at]
			}
		}
		text = append(text, c)
	}
	return nil, i, false
}

func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }
