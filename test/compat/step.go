package compat

import (
	"fmt"
	"strings"
	"time"
)

// connections per server: number 0 speaks RESP2, number 1 RESP3.
const connections = 2

// Step is one command on one of the connections, or a pause.
type Step struct {
	Conn  int
	Args  []string
	Pause time.Duration // if not 0, wait instead of sending anything
}

// name is the command's name in upper case.
func (s Step) name() string {
	if len(s.Args) == 0 {
		return ""
	}
	return strings.ToUpper(s.Args[0])
}

// String gives the step as one would type it into redis-cli.
func (s Step) String() string {
	if s.Pause != 0 {
		return fmt.Sprintf("# wait %v", s.Pause)
	}
	words := make([]string, len(s.Args))
	for i, a := range s.Args {
		words[i] = quote(a)
	}
	text := strings.Join(words, " ")
	if s.Conn == 1 {
		text += "        # on the RESP3 connection"
	}
	return text
}

// quote puts an argument into redis-cli's double quotes where it needs them.
func quote(a string) string {
	plain := a != ""
	for i := range len(a) {
		if a[i] <= ' ' || a[i] > '~' || strings.IndexByte(`"'\#`, a[i]) >= 0 {
			plain = false
		}
	}
	if plain {
		return a
	}
	var b strings.Builder
	b.WriteByte('"')
	for i := range len(a) {
		switch c := a[i]; {
		case c == '"' || c == '\\':
			b.WriteByte('\\')
			b.WriteByte(c)
		case c < ' ' || c > '~':
			fmt.Fprintf(&b, `\x%02x`, c)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}
