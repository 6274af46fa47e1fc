package config

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// utf16Text returns text as UTF-16 without a mark.
func utf16Text(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

// TestEncodings reads what editors of Windows write, and what they don't touch.
func TestEncodings(t *testing.T) {
	const text = "timeout 77\r\nlogfile \"é😀\"\r\n"
	for name, content := range map[string]string{
		"plain":                 text,
		"UTF-8 with a mark":     "\ufeff" + text,
		"UTF-16 little-endian":  "\xff\xfe" + utf16Text(text, binary.LittleEndian),
		"UTF-16 big-endian":     "\xfe\xff" + utf16Text(text, binary.BigEndian),
		"UTF-16 without a mark": utf16Text(text, binary.LittleEndian),
		"the same, big-endian":  utf16Text(text, binary.BigEndian),
	} {
		included := filepath.Join(t.TempDir(), "included.conf")
		if err := os.WriteFile(included, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, c := range []*Config{mustLoad(t, content), mustLoad(t, "include "+included)} {
			if s := c.Current(); s.Timeout != 77 || s.LogFile != "é😀" {
				t.Errorf("%s: timeout %d, logfile %q", name, s.Timeout, s.LogFile)
			}
		}
		c, err := Load(Invocation{Stdin: true}, strings.NewReader(content), Options{})
		if err != nil || c.Current().Timeout != 77 {
			t.Errorf("%s on standard input: %v", name, err)
		}
		// A rewrite gives a file that Redis reads too.
		c = mustLoad(t, content)
		if err := c.Set([]string{"timeout", "78"}, true); err != nil {
			t.Fatal(err)
		}
		if err := c.Rewrite(); err != nil {
			t.Fatal(err)
		}
		after, err := os.ReadFile(c.File())
		if want := "timeout 78\nlogfile \"é😀\"\r\n"; err != nil || string(after) != want {
			t.Errorf("%s was rewritten as %q, %v", name, after, err)
		}
	}
	if c := mustLoad(t, "requirepass \"\xe9\xff\xfe\"\n"); c.Current().RequirePass != "\xe9\xff\xfe" {
		t.Errorf("bytes that are no UTF-8 became %q", c.Current().RequirePass)
	}
	for content, want := range map[string]string{
		"\xff\xfe\x00\x00p\x00\x00\x00":                        "UTF-32",
		"\xff\xfep\x00o":                                       "ends in the middle",
		"\xff\xfe\x00\xd8p\x00":                                "isn't valid UTF-16",
		"\xff\xfep\x00\x00\xd8":                                "isn't valid UTF-16",
		"\xff\xfe" + utf16Text("porto 1", binary.LittleEndian): "at line 1\n>>> 'porto 1'",
	} {
		if _, err := load(t, content); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", content, err)
		}
	}
}

func TestCarriageReturnsAloneAreNamed(t *testing.T) {
	for _, text := range []string{"port 7001\rtimeout 5\r", "# first\rport 7001\r", "bind 127.0.0.1\rport\t7001\r", "port 7001\r# last"} {
		if _, err := load(t, text); err == nil || !strings.Contains(err.Error(), "carriage return") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
