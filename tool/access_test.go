package tool

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"
)

func TestParseServer(t *testing.T) {
	for text, want := range map[string]server{
		"redis://h":                          {addr: "h:6379"},
		"redis://h:7/":                       {addr: "h:7"},
		"redis://h:7/0":                      {addr: "h:7"},
		"rediss://[::1]:7":                   {addr: "[::1]:7", tls: true},
		"redis://secret@h":                   {addr: "h:6379", password: "secret"},
		"redis://:secret@h":                  {addr: "h:6379", password: "secret"},
		"rediss://me:a%20b%25c%3Ad@h:1":      {addr: "h:1", user: "me", password: "a b%c:d", tls: true},
		"redis://me:a/b?c#d@e:f@10.86.0.1:1": {addr: "10.86.0.1:1", user: "me", password: "a/b?c#d@e:f"}, // as redis-cli takes it
	} {
		if got, err := parseServer(text); err != nil || got != want {
			t.Errorf("%s: %+v %v, want %+v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"http://me:secret@h":       "must start with redis://",
		"redis://me:secret%zz@h":   "hexadecimal",
		"redis://me:secret@":       "expected redis://user",
		"redis://me:secret@h:port": "expected redis://user",
		"redis://me:secret@h/3":    "names a database",
		"redis://":                 "expected redis://user",
	} {
		if _, err := parseServer(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// TestAccess: which of several passwords counts, and when there is a warning.
func TestAccess(t *testing.T) {
	t.Setenv("REDISCLI_AUTH", "environment")
	file, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteString("file\nmore\n"); err != nil {
		t.Fatal(err)
	}
	before := os.Stdin
	defer func() { os.Stdin = before }()
	os.Stdin = file
	for _, x := range []struct {
		args           string
		user, password string
		tls, warns     bool
	}{
		{"--from h:1", "", "environment", false, false},
		{"--from redis://me@h:1 --user you", "you", "me", false, true},
		{"--from h:1 -a line", "", "line", false, true},
		{"--from h:1 --pass line --no-auth-warning", "", "line", false, false},
		{"-u rediss://me:url@h:1 -a line", "me", "line", true, true},
		{"-u redis://me:url@h:1 --tls --insecure", "me", "url", true, true},
		{"-u redis://h:1 --user me --askpass", "me", "file", false, false},
	} {
		said := &strings.Builder{}
		f := newTestCall(said)
		a := access(f, "from")
		if err := parse(f, strings.Fields(x.args)); err != nil {
			t.Fatal(err)
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			t.Fatal(err)
		}
		to, err := a.access(context.Background())
		if err != nil || to.Addr != "h:1" || to.User != x.user || to.Password != x.password || (to.TLS != nil) != x.tls || (said.String() != "") != x.warns {
			t.Errorf("%s: %+v %v, said %q", x.args, to, err, said)
		}
	}
	t.Setenv("REDISCLI_AUTH", "")
	for args, want := range map[string]string{
		"--from h:1 -u redis://h:2":          "both name a server",
		"--from h:1 --user me":               "--user needs a password",
		"--from h:1 --cert c":                "--cert requires --tls",
		"--from h:1 --tls --key k":           "must be given together",
		"--from h:1 --tls --cacert /missing": "/missing",
		"--from h":                           "missing port",
	} {
		f := newTestCall(io.Discard)
		a := access(f, "from")
		if err := parse(f, strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		if _, err := a.access(context.Background()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
	// What may be a password isn't repeated.
	for _, args := range []string{"--askpass=secret", "--askpass secret", "-a my secret"} {
		f := newTestCall(io.Discard)
		access(f, "from")
		if err := parse(f, strings.Fields(args)); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", args, err)
		}
	}
}
