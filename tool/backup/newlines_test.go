package backup

import (
	"io"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/respclient"
)

// connReading returns a connection that can only read, from r.
func connReading(r io.Reader) *conn {
	return &conn{client: &respclient.Conn{Reader: respclient.NewReader(r, replyLimits)}}
}

// TestNewlinesBeforeFile: newlines in front of a reply say that the file is being written, and nothing else.
func TestNewlinesBeforeFile(t *testing.T) {
	for text, want := range map[string]string{"$5\r\n": "", "\n\n\n$5\r\n": "", "\n-MOVED 1 a:1\r\n": "MOVED", "\n": "EOF", "\r\n$5\r\n": "unexpected reply"} {
		c := connReading(strings.NewReader(text))
		alive := 0
		size, err := c.bulk(func() { alive++ })
		if alive != len(text)-len(strings.TrimLeft(text, "\n")) {
			t.Errorf("%q: %d signs of progress", text, alive)
		}
		if want == "" && (err != nil || size != 5) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %d %v, want %q", text, size, err, want)
		}
	}
}
