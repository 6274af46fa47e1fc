package backup

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/tool/backup/place"
)

// startBucket returns how the URLs of an empty bucket begin and end.
func startBucket(t *testing.T) (begin, end string) {
	t.Helper()
	return startStore(t, func(s http.Handler) http.Handler { return s })
}

// startStore is startBucket for one with something in front of it.
func startStore(t *testing.T, front func(http.Handler) http.Handler) (begin, end string) {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(front(gofakes3.New(backend).Server()))
	t.Cleanup(s.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "config"))
	return "s3://backups/", "?endpoint=" + s.URL
}

// keysIn returns the keys of a backup, which must be sound.
func keysIn(t *testing.T, from string) string {
	t.Helper()
	s, err := openSource(t.Context(), from, place.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.place.Close()
	var keys []string
	if _, err := s.read(t.Context(), newProgress(io.Discard), func(rec *rdb.Record, _ int64) error {
		if rec.Kind == rdb.KeyValue {
			keys = append(keys, string(rec.Key))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return strings.Join(keys, " ")
}

// TestElsewhere: a backup in a bucket is there as a whole or not at all, and the one before stays until then. Copied to this machine it is one, too.
func TestElsewhere(t *testing.T) {
	begin, end := startBucket(t)
	f := newFakeServer(t)
	f.slots = func() string { return "*2\r\n" + f.row(0, 99) + f.row(100, 16383) }
	second := "b"
	f.file = func(slot int) []byte {
		if slot < 100 {
			return groupFile(1, "0-99", "a")
		}
		return groupFile(2, "100-16383", second)
	}
	force := func(to string) error {
		_, err := Take(t.Context(), TakeOptions{From: Access{Addr: f.addr, Timeout: 5 * time.Second}, To: to, Force: true, Progress: io.Discard})
		return err
	}
	for _, name := range []string{"monday", "monday.rdb"} {
		to := begin + name + end
		second = "b"
		m, _, err := take(t, f, to)
		if err != nil {
			t.Fatal(err)
		}
		if s, err := openSource(t.Context(), to, place.Options{}); err != nil || s.size != m.Bytes {
			t.Errorf("%s: %v: %d bytes, not %d", name, err, s.size, m.Bytes)
		}
		if _, _, err := take(t, f, to); !errors.Is(err, errExists) {
			t.Errorf("%s is there, and: %v", name, err)
		}
		if got := keysIn(t, to); got != "a b" {
			t.Errorf("%s: %s", name, got)
		}
		whole := f.file
		f.file = func(slot int) []byte {
			b := whole(slot)
			if b[len(b)-1] ^= 1; slot < 100 {
				b[len(b)-1] ^= 1
			}
			return b
		}
		if err := force(to); err == nil || !strings.Contains(err.Error(), "damaged in transit") {
			t.Errorf("%s: %v", name, err)
		}
		f.file = whole
		if got := keysIn(t, to); got != "a b" {
			t.Errorf("%s after a backup that has failed: %s", name, got)
		}
		second = "c"
		if err := force(to); err != nil {
			t.Fatal(err)
		}
		if got := keysIn(t, to); got != "a c" {
			t.Errorf("%s replaced: %s", name, got)
		}
	}
	p, err := place.Open(begin+"monday"+end, place.Options{})
	if err != nil {
		t.Fatal(err)
	}
	files, err := p.List(t.Context())
	if err != nil || len(files) != 3 {
		t.Errorf("%v: there are %v, which should be two groups and a manifest", err, files)
	}
	dir := t.TempDir()
	for _, file := range files {
		text, err := readAll(t.Context(), p, file.Name, file.Size)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, file.Name), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := keysIn(t, dir); got != "a c" {
		t.Errorf("copied: %s", got)
	}
	if err := force(dir); err != nil {
		t.Errorf("the copy isn't taken for a backup: %v", err)
	}
	put(t, begin+"monday"+end, ".group-1-x.rdb.partial-abc") // of a process that was killed
	if err := force(begin + "monday" + end); err != nil {
		t.Errorf("behind one that was killed: %v", err)
	}
	if err := force(begin + end); err == nil || !strings.Contains(err.Error(), "not part of a backup") {
		t.Errorf("above other backups: %v", err)
	}
	if _, err := openSource(t.Context(), begin+"tuesday"+end, place.Options{}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("none: %v", err)
	}
}

// TestManifestStoredDespiteError expects a complete backup, both in an empty location and in place
// of an earlier backup.
func TestManifestStoredDespiteError(t *testing.T) {
	begin, end := startStore(t, func(store http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, manifestName) {
				store.ServeHTTP(httptest.NewRecorder(), r)
				w.WriteHeader(http.StatusForbidden)
				return
			}
			store.ServeHTTP(w, r)
		})
	})
	to := begin + "monday" + end
	for _, key := range []string{"a", "b"} {
		f := newFakeServer(t)
		f.slots = func() string { return "*1\r\n" + f.row(0, 16383) }
		f.file = func(int) []byte { return groupFile(1, "0-16383", key) }
		_, err := Take(t.Context(), TakeOptions{From: Access{Addr: f.addr, Timeout: 5 * time.Second}, To: to, Force: true, Progress: io.Discard})
		if got := keysIn(t, to); err == nil || got != key {
			t.Errorf("the backup has %q, want %q and an error: %v", got, key, err)
		}
	}
}
