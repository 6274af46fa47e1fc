package backup

import (
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"time"
)

func TestMoved(t *testing.T) {
	for text, want := range map[string]string{
		"MOVED 1 10.0.0.1:7":  "10.0.0.1:7",
		"MOVED 1 host:7":      "host:7",
		"MOVED 1 :7":          "asked:7", // cluster-preferred-endpoint-type unknown-endpoint
		"MOVED 1 ?:7":         "asked:7", // a hostname that isn't known
		"MOVED 1 fe80::1:7":   "[fe80::1]:7",
		"MOVED 1 [fe80::1]:7": "[fe80::1]:7",
		"MOVED 1":             "",
		"MOVED 1 7":           "",
		"ASK 1 10.0.0.1:7":    "",
	} {
		if got, ok := moved(refusal{"asked:6", text}); got != want || ok != (want != "") {
			t.Errorf("%s: %q %v, want %q", text, got, ok, want)
		}
	}
}

// TestMismatch: a server that answers a handshake with anything else, or with nothing, is an error that isn't
// tried again.
func TestMismatch(t *testing.T) {
	for answer, want := range map[string]string{
		"-ERR unknown command\r\n": "not use TLS on this port",
		"":                         "handshake timed out after",
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		// Ends when it has answered.
		go func() {
			if c, err := l.Accept(); err == nil {
				_, _ = c.Write([]byte(answer))
				_, _ = c.Read(make([]byte, 1<<16))
				_, _ = c.Read(make([]byte, 1<<16)) // until the tool hangs up
				c.Close()
			}
		}()
		timeout := time.Minute
		if answer == "" {
			timeout = 300 * time.Millisecond
		}
		_, err = Access{Timeout: timeout, TLS: &tls.Config{InsecureSkipVerify: true}}.dial(t.Context(), l.Addr().String())
		if err == nil || !strings.Contains(err.Error(), want) || isPassing(err) {
			t.Errorf("after %q: %v, want %q", answer, err, want)
		}
		l.Close()
	}
}
