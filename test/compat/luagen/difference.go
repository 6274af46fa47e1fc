package luagen

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	messagePattern = regexp.MustCompile(`(?:^-|^false "|^nil "|:\d+: )(?:\S+:\d+: )*([A-Za-z' ]{12}[^"(]*)`)
	detailPattern  = regexp.MustCompile(`'[^']*'|\d+| script: .*| near .*`)
)

// A difference is the first line in which two replies differ.
type difference struct {
	section   string // of the trace, or "reply" outside of it
	got, want string
}

// firstDifference compares two replies that are not equal.
func firstDifference(got, want string) difference {
	gotLines, wantLines := replyLines(got), replyLines(want)
	d := difference{section: "reply"}
	for i := range min(len(gotLines), len(wantLines)) {
		if d.got, d.want = gotLines[i], wantLines[i]; d.got != d.want {
			break
		}
		if name, ok := strings.CutPrefix(d.want, "== "); ok {
			d.section = strings.TrimSpace(name)
		} else if strings.HasSuffix(d.want, "\r") {
			d.section = "reply"
		}
	}
	return d
}

// replyLines splits a reply, without the lengths of its bulk strings, and adds an end marker.
func replyLines(reply string) []string {
	var lines []string
	for line := range strings.SplitSeq(reply, "\n") {
		if !strings.HasPrefix(line, "$") || line == "$-1\r" {
			lines = append(lines, line)
		}
	}
	return append(lines, "(end)")
}

// kind is the same for differences that probably have the same cause: it has the section and the
// error messages, without names and numbers.
func (d difference) kind() string {
	return fmt.Sprintf("%s: got %s, want %s", d.section, shape(d.got), shape(d.want))
}

func shape(line string) string {
	m := messagePattern.FindStringSubmatch(line)
	if m == nil {
		return "values"
	}
	return fmt.Sprintf("%.70q", strings.TrimSpace(detailPattern.ReplaceAllString(m[1], "_")))
}
