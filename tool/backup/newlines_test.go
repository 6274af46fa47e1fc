package backup

import (
	"bufio"
	"strings"
	"testing"
)

// TestNewlinesBeforeFile: newlines in front of a reply say that the file is being written, and nothing else.
func TestNewlinesBeforeFile(t *testing.T) {
	for text, want := range map[string]string{"$5\r\n": "", "\n\n\n$5\r\n": "", "\n-MOVED 1 a:1\r\n": "MOVED", "\n": "EOF", "\r\n$5\r\n": "unexpected reply"} {
		c := &conn{r: bufio.NewReader(strings.NewReader(text))}
		size, err := c.bulk()
		if want == "" && (err != nil || size != 5) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %d %v, want %q", text, size, err, want)
		}
	}
}
