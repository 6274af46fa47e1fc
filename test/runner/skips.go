package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// A skipList holds the permitted skips, as lines of the form "PACKAGE TEST: REASON". A reason may
// be cut short, because some end with an error that varies.
type skipList []string

// readSkips reads a skipList, and ignores empty lines and comments.
func readSkips(path string) (skipList, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the list of skips: %w", err)
	}
	list := skipList{}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if !strings.Contains(line, ": ") {
			return nil, fmt.Errorf("%s: invalid line %q: write PACKAGE TEST: REASON", path, line)
		}
		list = append(list, line)
	}
	return list, nil
}

// check returns an error with the lines that the list lacks for the skips in r.
func (l skipList) check(r *report) error {
	var missing []string
	for _, t := range r.tests {
		if t.status != skipped {
			continue
		}
		line := fmt.Sprintf("%s: %s", t, t.skipReason())
		if !slices.ContainsFunc(l, func(listed string) bool { return strings.HasPrefix(line, listed) }) {
			missing = append(missing, line)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf("unlisted skips: make these tests run, or add the lines to the list:\n%s",
		strings.Join(missing, "\n"))
}

// skipReason returns the first line of the last message of a skipped test.
func (t *result) skipReason() string {
	for _, line := range slices.Backward(t.output) {
		if prefix := message.FindString(line); prefix != "" {
			return strings.TrimSpace(line[len(prefix):])
		}
	}
	return "no reason given"
}
