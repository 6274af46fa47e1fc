package backup

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/tool/backup/place"
)

func zipped(t *testing.T, b []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	if _, err := w.Write(b); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// TestFiles: RDB files, compressed or not, are one data set, wherever they are, and a key that is in two of them is an error.
func TestFiles(t *testing.T) {
	begin, end := startBucket(t)
	dir := t.TempDir()
	s := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer s.Close()
	for name, b := range map[string][]byte{
		"a.rdb.gz": zipped(t, groupFile(1, "0-99", "a")), "b.rdb": groupFile(2, "100-200", "b"), "c.rdb.gz": zipped(t, groupFile(3, "201-300", "c")),
		"more/notes.txt": []byte("x"), "more/d.rdb.gz": zipped(t, groupFile(3, "201-300", "d")), "more/e.rdb": groupFile(3, "201-300", "e"),
		"part/group-1-x.rdb": groupFile(1, "0-99", "a"),
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700), os.WriteFile(filepath.Join(dir, name), b, 0o600)); err != nil {
			t.Fatal(err)
		}
		p, err := place.Open(begin+"all"+end, place.Options{})
		if err != nil {
			t.Fatal(err)
		}
		w, err := p.Create(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(b); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		from []string
		keys int64
		want error
	}{
		{[]string{filepath.Join(dir, "a.rdb.gz")}, 1, nil},
		{[]string{s.URL + "/a.rdb.gz", begin + "all/b.rdb" + end, filepath.Join(dir, "c.rdb.gz")}, 3, nil},
		{[]string{filepath.Join(dir, "more")}, 2, nil},
		{[]string{begin + "all/more" + end}, 2, nil},
		{[]string{begin + "all/part" + end}, 0, os.ErrNotExist}, // a backup without its manifest
		{[]string{filepath.Join(dir, "b.rdb"), begin + "all/b.rdb" + end}, 0, errDuplicateKey},
		{[]string{filepath.Join(dir, "b.rdb"), begin + "all/none.rdb" + end}, 0, os.ErrNotExist},
	} {
		v, err := Verify(t.Context(), VerifyOptions{From: c.from[0], More: c.from[1:], DB: -1, Progress: io.Discard})
		if !errors.Is(err, c.want) || err == nil && v.Contents.Keys != c.keys {
			t.Errorf("%v: %v %+v", c.from, err, v)
		}
	}
	to := newFakeServer(t)
	r, err := Restore(t.Context(), RestoreOptions{From: s.URL + "/a.rdb.gz", More: []string{filepath.Join(dir, "b.rdb")}, DB: -1, To: Access{Addr: to.addr, Timeout: 5 * time.Second}, Progress: io.Discard})
	if err != nil || r.Written != 2 {
		t.Errorf("%v: %+v", err, r)
	}
}

// TestFilesDamaged: what is cut off or damaged is an error that says so, and a word for programs.
func TestFilesDamaged(t *testing.T) {
	whole := groupFile(1, "0-16383", "a")
	packed := zipped(t, whole)
	wrong := bytes.Clone(packed)
	wrong[len(wrong)-6] ^= 1 // in its checksum
	path := filepath.Join(t.TempDir(), "x.rdb")
	for name, c := range map[string]struct {
		file         []byte
		want, reason string
	}{
		"cut off":             {whole[:len(whole)-9], "is truncated", "file-corrupted"},
		"cut off, compressed": {packed[:len(packed)-20], "is truncated", "file-corrupted"},
		"only a beginning":    {packed[:5], "damaged", "file-corrupted"},
		"damaged, compressed": {wrong, "damaged", "file-corrupted"},
		"a page":              {[]byte("<html>"), "x.rdb", "file-corrupted"},
		"empty":               {nil, "x.rdb", "file-corrupted"},
	} {
		if err := os.WriteFile(path, c.file, 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Verify(t.Context(), VerifyOptions{From: path, DB: -1, Progress: io.Discard})
		if err == nil || !strings.Contains(err.Error(), c.want) || ReasonOfRestore(err) != c.reason {
			t.Errorf("%s: %v: %s", name, err, ReasonOfRestore(err))
		}
	}
	_, err := Verify(t.Context(), VerifyOptions{From: "http://127.0.0.1:1/x.rdb", DB: -1, Progress: io.Discard})
	if got := ReasonOfRestore(err); got != "download-error" {
		t.Errorf("%v: %s", err, got)
	}
}
