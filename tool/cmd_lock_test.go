package tool

import (
	"io"
	"strings"
	"testing"
)

func TestLockPassesArgumentsOn(t *testing.T) {
	for line, want := range map[string]string{
		"lock -p 1 key --ttl 5s -- ls -a -h -- --help": "key -- ls -a -h -- --help",
		"lock -- -key -- ls -p":                        "-key -- ls -p",
	} {
		_, words, err := parseOnly(newRoot(), strings.Fields(line)...)
		if got := strings.Join(words, " "); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", line, got, err, want)
		}
	}
}

func TestLockUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"key /missing arg":                    "expected KEY -- PROGRAM",
		"key --":                              "expected KEY -- PROGRAM",
		"-- /missing a b":                     "expected KEY -- PROGRAM",
		"key --ttl 1ms -- /missing":           "--ttl must be",
		"key --grace 21s -- /missing":         "--grace must be",
		"key --wait 0 -- /missing":            "--wait must be",
		"key --wait 1s --no-wait -- /missing": "cannot be combined",
		"key --fallback a -- /missing":        "missing port",
		"key -u redis://a/b -- /missing":      "database must be a number",
	} {
		err := execute(t.Context(), strings.Fields("lock "+line), io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}
