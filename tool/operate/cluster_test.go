package operate

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/tool/backup"
)

// answering is a server that says the same to everything.
func answering(t *testing.T, reply string) string {
	t.Helper()
	return serving(t, func(string) string { return reply })
}

// TestErrorsSayWhatToDo: an error names the next step, and whatever a server answers is no more than an error.
func TestErrorsSayWhatToDo(t *testing.T) {
	for reply, want := range map[string]string{
		"-WRONGPASS invalid username-password pair\r\n":          "REDISCLI_AUTH",
		"-NOAUTH Authentication required.\r\n":                   "REDISCLI_AUTH",
		"-ERR unknown subcommand 'STATE'. Try CLUSTER HELP.\r\n": "upgrade it",
		"-ERR This instance has cluster support disabled\r\n":    "REPLICAOF",
		"$2\r\n{]\r\n":       "CLUSTER STATE",
		"HTTP/1.1 400\r\n":   "unexpected reply",
		"$-1\r\n":            "CLUSTER STATE",
		"*1\r\n*1\r\n:1\r\n": "CLUSTER STATE",
	} {
		for _, password := range []string{"", "x"} {
			c := &Cluster{Access: backup.Access{Addr: answering(t, reply), Password: password, Timeout: time.Second}, Out: io.Discard, Show: io.Discard}
			if err := c.Status(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v", reply, err)
			}
		}
	}
	c := &Cluster{Access: backup.Access{Addr: answering(t, "$74\r\n"+`{"nodes":[{"id":"a"},{"id":""}],"groups":[{"slots":[{"first":-5}]}],"x":1}`+" \r\n"), Timeout: time.Second}, Out: io.Discard}
	if err := c.Status(t.Context()); err != nil && !strings.Contains(err.Error(), "CLUSTER STATE") {
		t.Error(err)
	}
}

// TestAddressHint checks that errors mention --server only if that address is unreachable.
func TestAddressHint(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "socket")
	c := &Cluster{Access: backup.Access{Addr: missing, Timeout: time.Second}, Out: io.Discard}
	if err := c.Status(t.Context()); err == nil || !strings.Contains(err.Error(), "--server") {
		t.Errorf("unreachable server: %v", err)
	}
	if _, err := c.askAt(t.Context(), missing, "PING"); err == nil || strings.Contains(err.Error(), "--server") {
		t.Errorf("another unreachable node: %v", err)
	}
	c = &Cluster{Access: backup.Access{Addr: answering(t, "\x15\x03\x03\r\n"), Timeout: time.Second}, Out: io.Discard}
	if err := c.Status(t.Context()); err == nil || strings.Contains(err.Error(), "--server") {
		t.Errorf("a server that answers with a TLS alert: %v", err)
	}
}
