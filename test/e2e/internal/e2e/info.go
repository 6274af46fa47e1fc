package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// InfoField extracts a field from an INFO reply.
func InfoField(info, name string) string {
	_, rest, _ := strings.Cut(info, name+":")
	value, _, _ := strings.Cut(rest, "\r\n")
	return value
}

// InfoOf returns a field of a server's INFO.
func InfoOf(addr, section, name string) (string, error) {
	r, err := Ask(addr, "INFO", section)
	if err != nil {
		return "", err
	}
	_, rest, ok := strings.Cut(string(r.Str), "\r\n"+name+":")
	if !ok {
		return "", fmt.Errorf("no %s in %s", name, r.Str)
	}
	text, _, _ := strings.Cut(rest, "\r\n")
	return text, nil
}

// InfoNumber returns a number from INFO.
func InfoNumber(t *testing.T, addr, section, name string) int64 {
	t.Helper()
	for line := range strings.Lines(Text(t, addr, "INFO", section)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+":"); ok {
			n, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				t.Fatalf("%s is %q", name, value)
			}
			return n
		}
	}
	t.Fatalf("INFO %s has no %s", section, name)
	return 0
}

// ReplicationFieldIs returns a check that a field of INFO replication satisfies wanted.
func ReplicationFieldIs(addr, name string, wanted func(string) bool) func() error {
	return func() error {
		got, err := InfoOf(addr, "replication", name)
		if err == nil && !wanted(got) {
			err = fmt.Errorf("%s is %q", name, got)
		}
		return err
	}
}

// CheckFeatureLevel returns an error unless the node is at the given feature level.
func CheckFeatureLevel(addr string, want int) error {
	r, err := Ask(addr, "INFO", "quorate")
	if err != nil {
		return err
	}
	if level := InfoField(string(r.Str), "feature_level"); level != fmt.Sprint(want) {
		return fmt.Errorf("%s is at feature level %q, want %d", addr, level, want)
	}
	return nil
}
