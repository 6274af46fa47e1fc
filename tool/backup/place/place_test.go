package place

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// written are the places that can be written to.
var written = map[string]func(t *testing.T) (string, *breaking){
	"directory": func(t *testing.T) (string, *breaking) { return filepath.Join(t.TempDir(), "monday"), nil },
	"s3":        startS3,
	"gs":        startGCS,
	"az":        startAzure,
	"sftp":      startSFTP,
	"swift":     startSwift,
	"ftp":       startFTP,
	"ftpes":     startFTPS,
}

func smallPieces(t *testing.T) {
	before := firstPiece
	firstPiece = 64 << 10
	t.Cleanup(func() { firstPiece = before })
}

func open(t *testing.T, text string) *Place {
	t.Helper()
	p, err := Open(text, Options{Timeout: 5 * time.Second, Patience: 5 * time.Second, Say: t.Logf})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

func write(t *testing.T, p *Place, name string, content []byte) {
	t.Helper()
	w, err := p.Create(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(content); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil || w.Size() != int64(len(content)) {
		t.Fatalf("%v: %d of %d bytes", err, w.Size(), len(content))
	}
}

func read(t *testing.T, p *Place, name string, at int64) []byte {
	t.Helper()
	r, err := p.Open(t.Context(), name, at)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil || r.Size() >= 0 && r.Size() != at+int64(len(b)) {
		t.Fatalf("%v: %d of %d bytes", err, len(b), r.Size())
	}
	return b
}

func content(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b) // never fails
	return b
}

// TestPlaces: in every kind of place a file is there as a whole or not at all, and can be read from any byte on.
func TestPlaces(t *testing.T) {
	for kind, start := range written {
		t.Run(kind, func(t *testing.T) {
			smallPieces(t)
			text, _ := start(t)
			p := open(t, text)
			if files, err := p.List(t.Context()); err != nil || len(files) > 0 {
				t.Fatalf("before there is anything: %v %v", files, err)
			}
			if _, err := p.Open(t.Context(), "none", 0); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a file that isn't there: %v", err)
			}
			long := content(5*firstPiece + 17)
			for name, b := range map[string][]byte{"empty": nil, "a b+ü%41.rdb": long[:9], "even": long[:2*firstPiece], "long": long} {
				write(t, p, name, b)
				if got := read(t, p, name, 0); !bytes.Equal(got, b) {
					t.Errorf("%s: %d bytes, not the %d that were written", name, len(got), len(b))
				}
			}
			if got := read(t, p, "long", 70_000); !bytes.Equal(got, long[70_000:]) {
				t.Errorf("from byte 70000 on there is something else: %d bytes", len(got))
			}
			w, err := p.Create(t.Context(), "long")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := w.Write(content(3 * firstPiece)); err != nil {
				t.Fatal(err)
			}
			if got := read(t, p, "long", 0); !bytes.Equal(got, long) {
				t.Error("a file is another one before the new one is whole")
			}
			if err := w.Abort(); err != nil {
				t.Error(err)
			}
			if err := w.Close(); err == nil {
				t.Error("a file that was given up is there all the same")
			}
			files, err := p.List(t.Context())
			slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
			for i, f := range files {
				if ago := time.Since(f.Changed); ago < -2*time.Second || ago > time.Minute {
					t.Errorf("%s was written %v ago", f.Name, ago)
				}
				files[i].Changed = time.Time{}
			}
			if want := []File{{Name: "a b+ü%41.rdb", Size: 9}, {Name: "empty"}, {Name: "even", Size: int64(2 * firstPiece)}, {Name: "long", Size: int64(len(long))}}; err != nil || !slices.Equal(files, want) {
				t.Errorf("%v: %v, want %v", err, files, want)
			}
			write(t, p, "long", []byte("short"))
			if got := read(t, p, "long", 0); string(got) != "short" {
				t.Errorf("not replaced: %d bytes", len(got))
			}
			for range 2 {
				if err := p.Remove(t.Context(), "long"); err != nil {
					t.Error(err)
				}
			}
			if _, err := p.Size(t.Context(), "long"); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("deleted: %v", err)
			}
		})
	}
}

// TestBroken: what was under way when connections end goes on.
func TestBroken(t *testing.T) {
	for kind, start := range written {
		if kind == "directory" {
			continue
		}
		t.Run(kind, func(t *testing.T) {
			smallPieces(t)
			text, l := start(t)
			p := open(t, text)
			write(t, p, "first", []byte("x")) // a place that never answered isn't waited for
			l.after = 50_000
			l.breaks.Store(3)
			long := content(20 * firstPiece)
			write(t, p, "long", long)
			if left := l.breaks.Load(); left > 0 {
				t.Errorf("%d connections too few broke", left)
			}
			l.breaks.Store(3)
			if got := read(t, p, "long", 5); !bytes.Equal(got, long[5:]) {
				t.Errorf("%d bytes, and others than were written", len(got))
			}
			if left := l.breaks.Load(); left > 0 {
				t.Errorf("%d connections too few broke while it was read", left)
			}
		})
	}
}

// TestSilent: a place that doesn't answer, or isn't there, is an error soon, without the password.
func TestSilent(t *testing.T) {
	s3, _ := startS3(t)
	gs, _ := startGCS(t)
	az, _ := startAzure(t)
	sftp, _ := startSFTP(t)
	ftp, _ := startFTP(t)
	silent := listen(t) // the system accepts, and nobody answers
	defer silent.Close()
	gone := listen(t)
	gone.Close()
	for _, addr := range []string{silent.Addr().String(), gone.Addr().String()} {
		for _, text := range []string{s3, gs, az, sftp, ftp, "http://ann:hush-hush@127.0.0.1:1/x"} {
			i := strings.Index(text, "127.0.0.1:")
			port := strings.IndexAny(text[i+10:]+"/", "/")
			text = text[:i] + addr + text[i+10+port:]
			p, err := Open(text, Options{Timeout: 200 * time.Millisecond, Say: t.Logf})
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			_, err = p.Open(t.Context(), "x", 0)
			if took := time.Since(began); err == nil || took > 3*time.Second || strings.Contains(err.Error(), "hush") {
				t.Errorf("%s: %v after %v", text, err, took)
			}
			p.Close()
		}
	}
}

// TestTry: each step is told of, and nothing is left, not even a directory.
func TestTry(t *testing.T) {
	for kind, start := range written {
		for _, single := range []bool{false, true} {
			text, _ := start(t)
			var steps []string
			err := Try(t.Context(), text, single, Options{Say: t.Logf}, func(step string) { steps = append(steps, step) })
			want := "write list read delete"
			if single {
				want = "write read delete"
			}
			if got := strings.Join(steps, " "); err != nil || got != want {
				t.Errorf("%s: %v after %s", kind, err, got)
			}
			if kind == "directory" {
				if left, _ := os.ReadDir(filepath.Dir(text)); len(left) > 0 {
					t.Errorf("left: %v", left)
				}
			}
		}
	}
	if err := Try(t.Context(), "http://127.0.0.1:1/x", false, Options{}, func(string) {}); !errors.Is(err, errReadOnly) {
		t.Errorf("HTTP: %v", err)
	}
}

// TestHTTP: files are read from servers that know ranges and from those that don't, with what the URL says about who asks.
func TestHTTP(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a b.rdb"), []byte("0123456789"), 0o600); err != nil {
		t.Fatal(err)
	}
	ranges := true
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, password, _ := r.BasicAuth()
		if name != "ann" || password != "hush-hush" || r.URL.RawQuery != "token=t" {
			http.Error(w, "no", http.StatusForbidden)
			return
		}
		if !ranges {
			r.Header.Del("Range")
		}
		http.FileServer(http.Dir(dir)).ServeHTTP(w, r)
	}))
	defer s.Close()
	host := strings.TrimPrefix(s.URL, "http://")
	for range 2 {
		p := open(t, "http://ann:hush-hush@"+host+"/?token=t")
		if got := read(t, p, "a b.rdb", 4); string(got) != "456789" {
			t.Errorf("with ranges: %v: %q", ranges, got)
		}
		if _, err := p.Open(t.Context(), "none", 0); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%v", err)
		}
		ranges = false
	}
	t.Setenv(PasswordVariable, "wrong")
	if _, err := open(t, "http://ann@"+host+"/?token=t").Open(t.Context(), "a b.rdb", 0); err == nil || !strings.Contains(err.Error(), "403") || strings.Contains(err.Error(), "token") {
		t.Errorf("a wrong password: %v", err)
	}
	t.Setenv(PasswordVariable, "hush-hush")
	read(t, open(t, "http://ann@"+host+"/a%20b.rdb?token=t"), "", 0)
}

// TestIsURL: what has been a path stays one.
func TestIsURL(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("s3:", 0o700); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		"sftp://host/x": true, "SFTP://host/x": true, "foo://x": true, "s3://bucket/x": false, "monday": false, "a/b://c": false, "s3:/x": false, "./sftp://host/x": false,
		"sftp://../monday": false, "://x": false, "/sftp://x": false, "": false, "sftp://host/x?a=b://c": true,
	} {
		if got := IsURL(text); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}

// TestNoMetadata: where clouds tell a machine its secrets nobody asks.
func TestNoMetadata(t *testing.T) {
	for addr, want := range map[string]bool{"169.254.169.254:80": true, "[::ffff:169.254.169.254]:80": true, "[fd00:ec2::254]:80": true, "127.0.0.1:80": false, "[::1]:80": false} {
		if got := noMetadata(addr) != nil; got != want {
			t.Errorf("%s is refused: %v", addr, got)
		}
	}
}

// TestURLs: what can't be used is refused with what could be, and no error or text for people has a secret.
func TestURLs(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_CONFIG_FILE", "")
	for text, want := range map[string]string{
		"gopher://ann:hush@host/x":              "unsupported backup location gopher://: expected a path, s3://BUCKET/PATH, gs://",
		"sftp://ann:hush%zz@host/x":             "%25",
		"sftp://ann:hu/sh@host/x":               "%2F",
		"sftp://ann:hush@host/x#y":              "%23",
		"sftp://ann:hush@host/x?identity=hush2": "key=FILE",
		"s3://:hush@bucket/x":                   "KEY:SECRET@BUCKET",
		"s3://key:12/hush@bucket/x":             "%2F",
		"az://ann:hush!@bucket/x":               "base64",
		"gs://ann:hush@bucket/x":                "?credentials=FILE",
		"s3://bucket/x":                         "no AWS credentials",
		"s3://bucket/x?endpoint=ftp://host":     "https://HOST:PORT",
		"s3:///x":                               "HOST/PATH",
	} {
		p, err := Open(text, Options{})
		if err == nil {
			_, err = p.List(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
		if s := Shown(text); strings.Contains(s, "hu") {
			t.Errorf("%s is shown as %s", text, s)
		}
		if strings.Contains(text, "hu") && !Secret(text) {
			t.Errorf("%s has no secret", text)
		}
	}
	if u, err := parse("sftp://ann:a:b@c@host/x"); err != nil || u.User.String() != url.UserPassword("ann", "a:b@c").String() {
		t.Errorf("%v %v", u, err)
	}
}

// TestKeysInURL: the URL can have what is else in the environment.
func TestKeysInURL(t *testing.T) {
	s3, _ := startS3(t)
	az, _ := startAzure(t)
	gs, _ := startGCS(t)
	account := os.Getenv("GOOGLE_APPLICATION_CREDENTIALS")
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_KEY", "GOOGLE_APPLICATION_CREDENTIALS"} {
		t.Setenv(name, "")
	}
	t.Setenv("HOME", t.TempDir())
	for _, text := range []string{
		strings.Replace(s3, "://", "://key:hu%2Fsh%2Bhush=@", 1), strings.Replace(az, "://", "://ann:aHVzaC1odXNo@", 1), gs + "&credentials=" + url.QueryEscape(account),
	} {
		p := open(t, text)
		write(t, p, "x", []byte("content"))
		if got := read(t, p, "x", 0); string(got) != "content" {
			t.Errorf("%s has %q", text, got)
		}
		if s := Shown(text); strings.Contains(s, "hu") || strings.Contains(s, "credentials") {
			t.Errorf("shown as %s", s)
		}
	}
}

// TestAzureToken: one in a URL is the same whether it was encoded for that or not.
func TestAzureToken(t *testing.T) {
	t.Setenv("AZURE_STORAGE_KEY", "a2V5")
	for _, password := range []string{"sv=2021-12-02&sr=c&sig=a%2Bb%2Fc%3D", "sv=2021-12-02&sr=c&sig=a%252Bb%252Fc%253D", "%3Fsv%3D2021-12-02%26sr%3Dc%26sig%3Da%252Bb%252Fc%253D"} {
		u, err := parse("az://ann:" + password + "@backups/monday")
		if err != nil {
			t.Fatal(err)
		}
		l, err := newAzureLogin(u.User, "")
		if err != nil || l.account != "ann" || len(l.key) > 0 || l.token.Get("sig") != "a+b/c=" || l.token.Get("sr") != "c" {
			t.Errorf("%s: %v %v", password, err, l)
		}
	}
}

// TestSub: a directory in a place has files of its own, is in the place's list, and can be deleted when nothing is in it.
func TestSub(t *testing.T) {
	for kind, start := range written {
		t.Run(kind, func(t *testing.T) {
			text, _ := start(t)
			p := open(t, text)
			in := p.Sub("a b+ü%41")
			write(t, in, "x", []byte("content"))
			write(t, p, "y", []byte("other"))
			if got := read(t, in, "x", 3); string(got) != "tent" {
				t.Errorf("%q", got)
			}
			if got := read(t, open(t, Join(text, "a b+ü%41")), "x", 0); string(got) != "content" {
				t.Errorf("%s: %q", Join(text, "a b+ü%41"), got)
			}
			files, err := p.List(t.Context())
			slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
			if err != nil || len(files) != 2 || files[0].Name != "a b+ü%41" || !files[0].Dir || files[1].Dir {
				t.Errorf("%v: %v", err, files)
			}
			if files, err := in.List(t.Context()); err != nil || len(files) != 1 || files[0].Name != "x" || files[0].Size != 7 {
				t.Errorf("%v: %v", err, files)
			}
			if err := in.Remove(t.Context(), "x"); err != nil {
				t.Error(err)
			}
			for range 2 {
				if err := p.Remove(t.Context(), "a b+ü%41"); err != nil {
					t.Error(err)
				}
			}
			if files, err := p.List(t.Context()); err != nil || len(files) != 1 || files[0].Name != "y" || files[0].Dir {
				t.Errorf("%v: %v", err, files)
			}
		})
	}
}
