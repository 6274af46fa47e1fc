package place

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// startS3With returns the URL of a bucket, without credentials. intercept sees each request first and
// reports whether it has replied.
func startS3With(t *testing.T, intercept func(http.ResponseWriter, *http.Request) bool) string {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	store := gofakes3.New(backend).Server()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the store notices a short body
		if r.Body = io.NopCloser(bytes.NewReader(body)); !intercept(w, r) {
			r.Body = io.NopCloser(bytes.NewReader(body))
			store.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return "s3://backups/monday?endpoint=" + s.URL
}

// withKeys adds credentials to the URL of a bucket.
func withKeys(text string) string { return strings.Replace(text, "://", "://key:hush@", 1) }

// s3Error replies with an error and returns true.
func s3Error(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>as planned</Message></Error>", code)
	return true
}

// TestObjectLock writes to a bucket that requires Content-MD5 for objects and parts.
func TestObjectLock(t *testing.T) {
	smallPieces(t)
	p := open(t, withKeys(startS3With(t, func(w http.ResponseWriter, r *http.Request) bool {
		body, _ := io.ReadAll(r.Body) // it is in memory
		sum := md5.Sum(body)
		return r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) &&
			s3Error(w, http.StatusBadRequest, "InvalidRequest")
	})))
	for _, size := range []int{0, 9, 2*firstPiece + 1} {
		write(t, p, "file", content(size))
	}
}

// TestS3Retries fails one request of an upload, and checks which errors are retried.
func TestS3Retries(t *testing.T) {
	smallPieces(t)
	for _, c := range []struct {
		method, query, code string
		status              int
		retried             bool
	}{
		{"PUT", "partNumber=2", "RequestTimeout", 400, true},
		{"PUT", "partNumber=2", "ExpiredToken", 400, true},
		{"PUT", "partNumber=2", "Other", 408, true},
		{"PUT", "partNumber=2", "Other", 499, true},
		{"POST", "uploadId=", "InternalError", 200, true},
		{"POST", "uploadId=", "SlowDown", 200, true},
		{"POST", "uploads", "SlowDown", 503, true}, // the very first request
		{"PUT", "partNumber=2", "InvalidRequest", 400, false},
		{"PUT", "partNumber=2", "AccessDenied", 403, false},
		{"POST", "uploadId=", "InvalidPart", 200, false},
	} {
		var failed atomic.Bool
		p := open(t, withKeys(startS3With(t, func(w http.ResponseWriter, r *http.Request) bool {
			return r.Method == c.method && strings.Contains(r.URL.RawQuery, c.query) && !failed.Swap(true) && s3Error(w, c.status, c.code)
		})))
		want := content(2*firstPiece + 1)
		err := tryWrite(t, p, "file", want)
		if !failed.Load() || (err == nil) != c.retried || err == nil && !bytes.Equal(read(t, p, "file", 0), want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// TestS3PartSizes checks how long parts stay equal, and how large a file can be.
func TestS3PartSizes(t *testing.T) {
	const gib = 1 << 30
	for query, want := range map[string]struct{ equal, total int64 }{
		"endpoint=127.0.0.1:1":                          {62 * gib, 2048 * gib},
		"endpoint=127.0.0.1:1&part_size=128MiB":         {1250 * gib, 1250 * gib},
		"endpoint=a.eu.R2.cloudflarestorage.com:443":    {312 * gib, 312 * gib},
		"endpoint=https://a.r2.cloudflarestorage.com/&": {312 * gib, 312 * gib},
	} {
		w, err := open(t, "s3://key:hush@backups/monday?"+query).Sub("inner").Create(t.Context(), "file") // sends nothing
		if err != nil {
			t.Fatal(err)
		}
		var equal, total int64
		for first := w.pieceSize(); w.next.number < maxParts; w.next.number++ {
			size := int64(w.pieceSize())
			if total += size; size == int64(first) {
				equal = total
			}
			if size < 5<<20 || size > 5*gib {
				t.Fatalf("%s: part %d has %d bytes", query, w.next.number, size)
			}
		}
		if equal < want.equal || total < want.total {
			t.Errorf("%s: equal parts up to %d GiB, files up to %d GiB", query, equal/gib, total/gib)
		}
		if err := w.up.put(t.Context(), w.next); err == nil || !strings.Contains(err.Error(), "part_size") || isTemporary(err) {
			t.Errorf("%s: one part too many: %v", query, err)
		}
	}
	for _, size := range []string{"64", "4MiB", "6GiB", "-8MiB", "99999999999999999999MiB"} {
		if _, err := Open("s3://key:hush@backups/monday?endpoint=127.0.0.1:1&part_size="+size, Options{}); err == nil || !strings.Contains(err.Error(), "5MiB to") {
			t.Errorf("part_size=%s: %v", size, err)
		}
	}
}

// TestS3PartSizeOption checks the parts that the store receives.
func TestS3PartSizeOption(t *testing.T) {
	var mu sync.Mutex
	var sizes []int64
	p := open(t, withKeys(startS3With(t, func(_ http.ResponseWriter, r *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		if r.Method == http.MethodPut {
			sizes = append(sizes, r.ContentLength)
		}
		return false
	}))+"&part_size=5MiB")
	write(t, p, "file", make([]byte, 10<<20+1))
	mu.Lock()
	defer mu.Unlock()
	if want := []int64{5 << 20, 5 << 20, 1}; !slices.Equal(sizes, want) {
		t.Errorf("got parts of %v bytes, want %v", sizes, want)
	}
}

// TestS3NoSuchUpload finishes an upload that is already complete, and then one of the same size
// that the store has discarded.
func TestS3NoSuchUpload(t *testing.T) {
	text, _ := startS3(t)
	p, ctx := open(t, text), t.Context()
	for _, completed := range []bool{true, false} {
		up, err := p.store.begin("file")
		if err != nil {
			t.Fatal(err)
		}
		if err := up.put(ctx, piece{bytes: []byte("abc")}); err != nil {
			t.Fatal(err)
		}
		if completed {
			err = up.finish(ctx, 3)
		} else {
			err = up.abort(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := up.finish(ctx, 3); (err == nil) != completed {
			t.Errorf("completed %v: got %v", completed, err)
		}
	}
}

// TestS3CanceledListing checks that an interrupted listing does not look complete.
func TestS3CanceledListing(t *testing.T) {
	p := open(t, withKeys(startS3With(t, func(http.ResponseWriter, *http.Request) bool { return false })))
	write(t, p, "file", content(9))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if files, err := p.List(ctx); err == nil {
		t.Errorf("got %v and no error", files)
	}
}
