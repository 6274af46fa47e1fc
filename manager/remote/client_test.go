package remote

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTrust: a password goes only to who has proved that he may get it.
func TestTrust(t *testing.T) {
	asked := 0
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password == "secret" {
			asked++
		}
		_, _ = w.Write([]byte(`{}`))
	}))
	defer s.Close()
	s.Config.ErrorLog = nil
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		a     Access
		asked int
		want  string
	}{
		{Access{Dir: t.TempDir()}, 0, "cannot verify the certificate"},
		{Access{Dir: t.TempDir(), CAFile: ca}, 1, ""},
		{Access{Dir: filepath.Dir(ca)}, 1, ""},
		{Access{Dir: t.TempDir(), Insecure: true}, 1, ""},
	} {
		asked = 0
		c.a.Server, c.a.User, c.a.Password = s.URL, "a@x", "secret"
		client, err := Open(c.a)
		if err != nil {
			t.Fatal(err)
		}
		err = client.Ask(t.Context(), http.MethodGet, "/v1/cluster", nil, nil)
		if asked != c.asked || (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: it got the password %d times, %v", c.a, asked, err)
		}
	}
}

func TestServer(t *testing.T) {
	for text, want := range map[string]string{
		"https://h": "https://h:9443", "h": "https://h:9443", "h:1": "https://h:1", "https://h:1/": "https://h:1", "::1": "https://[::1]:9443", "[::1]:5": "https://[::1]:5",
		"http://h": "", "https://": "", "https://h/v1": "", "https://u:p@h": "", "a b": "",
	} {
		if got, err := server(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v, want %q", text, got, err, want)
		}
	}
}

// TestClean: what others have written can't do anything to a terminal or a table.
func TestClean(t *testing.T) {
	for text, want := range map[string]string{
		`a "b" ü 漢`: `a "b" ü 漢`, "\x1b[31mred\r\n": `\x1b[31mred\r\n`, "\x00\u202e": `\x00\u202e`, "a\xffb": `a\xffb`, `c:\x` + "\t": `c:\\x\t`,
	} {
		if got := Clean(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
