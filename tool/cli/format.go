package cli

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/respclient"
)

// Format is how replies are printed.
type Format int

// The formats of redis-cli.
const (
	Auto  Format = iota // Typed on a terminal, else Raw
	Typed               // with types, quotes and numbers: --no-raw
	Raw                 // --raw
	CSV                 // --csv
)

// print appends a reply in the session's format. verbatim overrides the format, for text replies
// such as that of INFO.
func (s *session) print(out []byte, v reply, verbatim bool) []byte {
	switch {
	case verbatim:
		return s.raw(out, v)
	case s.Format == CSV:
		return append(csv(out, v), '\n')
	case s.Format == Raw:
		return append(s.raw(out, v), s.BetweenReplies...)
	}
	return typed(out, v, "")
}

// raw appends the reply's bytes.
func (s *session) raw(out []byte, v reply) []byte {
	switch v.Kind {
	case respclient.Null:
		return out
	case respclient.Error:
		return append(append(out, v.Text...), '\n')
	case respclient.Boolean:
		return append(out, truth(v, "(true)", "(false)")...)
	case respclient.Array, respclient.Set, respclient.Push, respclient.Map:
		for i, e := range v.Elems {
			switch {
			case i > 0 && (v.Kind != respclient.Map || i%2 == 0):
				out = append(out, s.BetweenElements...)
			case i > 0:
				out = append(out, ' ')
			}
			out = s.raw(out, e)
		}
		return out
	}
	return append(out, v.Text...)
}

func truth(v reply, yes, no string) string {
	if string(v.Text) == "t" {
		return yes
	}
	return no
}

// csv appends a reply as comma-separated values, and flattens nested replies.
func csv(out []byte, v reply) []byte {
	switch v.Kind {
	case respclient.Null:
		return append(out, "NULL"...)
	case respclient.Error:
		return append(append(out, "ERROR,"...), config.Quote(string(v.Text))...)
	case respclient.Status, respclient.Bulk, respclient.Verbatim:
		return append(out, config.Quote(string(v.Text))...)
	case respclient.Boolean:
		return append(out, truth(v, "true", "false")...)
	case respclient.Array, respclient.Set, respclient.Push, respclient.Map:
		for i, e := range v.Elems {
			if i > 0 {
				out = append(out, ',')
			}
			out = csv(out, e)
		}
		return out
	}
	return append(out, v.Text...)
}

// typed appends a reply in redis-cli's terminal format. Lines after the first begin with indent.
func typed(out []byte, v reply, indent string) []byte {
	switch v.Kind {
	case respclient.Null:
		return append(out, "(nil)\n"...)
	case respclient.Error:
		return fmt.Appendf(out, "(error) %s\n", v.Text)
	case respclient.Integer:
		return fmt.Appendf(out, "(integer) %s\n", v.Text)
	case respclient.Double:
		return fmt.Appendf(out, "(double) %s\n", v.Text)
	case respclient.Boolean:
		return append(out, truth(v, "(true)\n", "(false)\n")...)
	case respclient.Bulk:
		return append(append(out, config.Quote(string(v.Text))...), '\n')
	case respclient.Array, respclient.Set, respclient.Push, respclient.Map:
		return typedElements(out, v, indent)
	}
	return append(append(out, v.Text...), '\n')
}

func typedElements(out []byte, v reply, indent string) []byte {
	step, mark := 1, ')'
	empty := "(empty array)\n"
	switch v.Kind {
	case respclient.Set:
		empty, mark = "(empty set)\n", '~'
	case respclient.Map:
		empty, step, mark = "(empty hash)\n", 2, '#'
	case respclient.Push:
		empty = "(empty push)\n"
	}
	if len(v.Elems) == 0 {
		return append(out, empty...)
	}
	width := len(strconv.Itoa(len(v.Elems) / step))
	inner := indent + strings.Repeat(" ", width+2)
	for i := 0; i < len(v.Elems); i += step {
		if i > 0 {
			out = append(out, indent...)
		}
		out = fmt.Appendf(out, "%*d%c ", width, i/step+1, mark)
		out = typed(out, v.Elems[i], inner)
		if v.Kind != respclient.Map {
			continue
		}
		out = append(bytes.TrimSuffix(out, []byte("\n")), " => "...)
		if value := v.Elems[i+1]; severalLines(value) {
			out = append(append(out, '\n'), inner...)
		}
		out = typed(out, v.Elems[i+1], inner)
	}
	return out
}

// severalLines reports whether typed prints v on more than one line.
func severalLines(v reply) bool {
	step := 1
	if v.Kind == respclient.Map {
		step = 2
	}
	return len(v.Elems) > step || len(v.Elems) == step && severalLines(v.Elems[step-1])
}
