package rladmin

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/local"
	"github.com/quorate/quorate/manager/remote"
)

// TestResetPassword: the password comes from the lines behind the command, also within a file of commands, and only if both are the same.
func TestResetPassword(t *testing.T) {
	dir, err := os.MkdirTemp("", "rladmin") // with a short path, as those of sockets must be
	if err != nil {
		t.Fatal(err)
	}
	l, err := local.Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	var asked []string
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in map[string]string
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			t.Error(err)
		}
		asked = append(asked, r.Method+" "+r.URL.Path+" "+in["username"]+" "+in["new_password"])
		_, _ = io.WriteString(w, "{}")
	})}
	go func() { _ = server.Serve(l) }() // ends with the test
	t.Cleanup(func() { _, _ = server.Close(), os.RemoveAll(dir) })
	c, err := remote.Open(remote.Access{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	typed := func(lines string) *os.File {
		path := filepath.Join(t.TempDir(), "in")
		if err := os.WriteFile(path, []byte(lines), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f
	}
	words := strings.Fields("cluster reset_password a@b.c")
	for lines, want := range map[string]string{"redis456\nredis457\n": "do not match", "redis456\n": "input is at its end", "": "input is at its end"} {
		if err := (&Shell{Client: c, Out: io.Discard, In: typed(lines)}).Run(t.Context(), words); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q in it", lines, err, want)
		}
	}
	if err := (&Shell{Client: c, Out: io.Discard, In: typed("redis456\nredis456\n")}).Run(t.Context(), words); err != nil {
		t.Error(err)
	}
	var out strings.Builder
	if err := (&Shell{Client: c, Out: &out, In: typed("cluster reset_password a@b.c\nredis 789\nredis 789\nhelp\n")}).Prompt(t.Context()); err != nil || !strings.Contains(out.String(), "Changed the password of a@b.c\nstatus") {
		t.Errorf("%v: %q", err, out.String())
	}
	if got := strings.Join(asked, ", "); got != "PUT /v1/users/password a@b.c redis456, PUT /v1/users/password a@b.c redis 789" {
		t.Errorf("asked for %s", got)
	}
}
