package compat

import (
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"
)

// The file of the matrix has for each call, behind "> ", what its cells gave, and below
// each result the cells that gave it, behind tabs. A result behind "here: " is this server's
// where it differs on purpose.

// escaped quotes text as redis-cli does.
func escaped(text string) string {
	out := []byte{'"'}
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c == '\n':
			out = append(out, `\n`...)
		case c == '\r':
			out = append(out, `\r`...)
		case c < ' ' || c > '~':
			out = fmt.Appendf(out, `\x%02x`, c)
		default:
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}

// shorten keeps the beginning of a long text, and a checksum of all of it.
func shorten(text string) string {
	if len(text) <= shownReply {
		return text
	}
	return fmt.Sprintf("%s... %d bytes %08x", text[:shownReply/2], len(text), crc32.ChecksumIEEE([]byte(text)))
}

// here stands in front of a result of this server's, and reason behind it.
const (
	here   = "here: "
	reason = "  # "
)

// writeMatrix writes what redis-server gave, and beside it what this server gives on purpose.
func writeMatrix(t *testing.T, examples []example, ours, theirs map[string][]outcome) {
	t.Helper()
	var b strings.Builder
	b.WriteString("# What redis-server 7.0.15 gave for the calls of examples.txt, written by\n" +
		"# go test ./test/compat -run TestPermissions -args -oracle\n")
	for i := range examples {
		e := &examples[i]
		fmt.Fprintf(&b, "> %s\n", e)
		list := theirs[e.String()]
		if e.newer {
			list = ours[e.String()]
		} else {
			for n := range list {
				mine := ours[e.String()][n]
				if why := onPurpose(e.String(), mine.cell, mine.text); why != "" && mine.text != list[n].text {
					list[n].text = here + mine.text + reason + why
				}
			}
		}
		cells := map[string][]string{}
		var texts []string
		for _, o := range list {
			if cells[o.text] == nil {
				texts = append(texts, o.text)
			}
			cells[o.text] = append(cells[o.text], o.cell)
		}
		for _, text := range texts {
			fmt.Fprintf(&b, "%s\n\t%s\n", text, strings.Join(cells[text], "\n\t"))
		}
	}
	if err := os.WriteFile(matrixFile, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// readMatrix returns the results by call and cell.
func readMatrix(t *testing.T) map[string]map[string]string {
	t.Helper()
	file, err := os.ReadFile(matrixFile)
	if err != nil {
		t.Fatal(err)
	}
	all, text := map[string]map[string]string{}, ""
	var cells map[string]string
	for line := range strings.SplitSeq(string(file), "\n") {
		switch {
		case line == "" || strings.HasPrefix(line, "# "):
		case strings.HasPrefix(line, "> "):
			cells = map[string]string{}
			all[line[2:]] = cells
		case line[0] == '\t':
			cells[line[1:]] = text
		default:
			text = line
			if mine, ours := strings.CutPrefix(line, here); ours {
				text = mine[:strings.LastIndex(mine, reason)]
			}
		}
	}
	return all
}
