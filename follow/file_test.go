package follow

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestReceive gets files of known and of unknown length, however the bytes are cut, and refuses what is none.
func TestReceive(t *testing.T) {
	mark := strings.Repeat("0123456789", 4)
	content := strings.Repeat("content "+mark[:30], 20_000)
	for _, c := range []struct {
		name, sent string
		want       string // "" : an error
	}{
		{"length", "\n\n$" + "5\r\nabcdeNEXT", "abcde"},
		{"mark", "$EOF:" + mark + "\r\n" + content + mark, content},
		{"only the mark", "$EOF:" + mark + "\r\n" + mark, ""},
		{"cut off", "$10\r\nabc", "error"},
		{"cut off before the mark", "$EOF:" + mark + "\r\nabc" + mark[:39], "error"},
		{"no number", "$x\r\nabc", "error"},
		{"negative", "$-1\r\n", "error"},
		{"another reply", "+OK\r\n", "error"},
		{"an error", "-ERR no\r\n", "error"},
	} {
		near, far := net.Pipe()
		go func() {
			for rest := []byte(c.sent); len(rest) > 0; {
				n := min(len(rest), 7777)
				if _, err := far.Write(rest[:n]); err != nil {
					return
				}
				rest = rest[n:]
			}
			far.Close()
		}()
		s := &session{f: &Follower{}, link: newLink(near, 10*time.Second)}
		path := filepath.Join(t.TempDir(), "file")
		err := s.receive(path)
		near.Close()
		got, _ := os.ReadFile(path)
		if (err != nil) != (c.want == "error") || err == nil && !bytes.Equal(got, []byte(c.want)) {
			t.Errorf("%s: %d bytes, %v", c.name, len(got), err)
		}
	}
}
