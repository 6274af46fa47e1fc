package tool

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestPlaceOf: a place can be in a file, and what has been a path stays one.
func TestPlaceOf(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"safe": "sftp://ann:hush@vault/a b\r\nmore\n", "open": "monday", "empty": "\nmonday\n", "@path": ""} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod("open", 0o644); err != nil {
		t.Fatal(err)
	}
	whole, _ := filepath.Abs("safe")
	for _, c := range []struct{ text, want, said, fails string }{
		{text: "@safe", want: "sftp://ann:hush@vault/a b"},
		{text: "@" + whole, want: "sftp://ann:hush@vault/a b"},
		{text: "@open", want: "monday", said: "chmod 600"},
		{text: "@path", want: "@path"},
		{text: "./@none", want: "./@none"},
		{text: "@empty", fails: "first line"},
		{text: "@none", fails: "write ./@none"},
		{text: "sftp://ann:hush@vault/x", want: "sftp://ann:hush@vault/x", said: "@FILE"},
	} {
		var said strings.Builder
		got, err := placeOf(c.text, &said, false)
		if got != c.want || !strings.Contains(said.String(), c.said) || (c.said == "") != (said.Len() == 0) || (err == nil) != (c.fails == "") || err != nil && !strings.Contains(err.Error(), c.fails) {
			t.Errorf("%s: %q, %v, and says %q", c.text, got, err, said.String())
		}
	}
}
