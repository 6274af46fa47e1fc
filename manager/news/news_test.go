package news

import (
	"bufio"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// lines has a reader get a stream.
func lines(t *testing.T, s *Streams, from Source) *bufio.Scanner {
	t.Helper()
	stream, err := s.Open(from)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(stream))
	server.EnableHTTP2 = true // as browsers speak it
	server.StartTLS()
	t.Cleanup(server.Close)
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := server.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = answer.Body.Close() })
	if kind := answer.Header.Get("Content-Type"); kind != "text/event-stream" {
		t.Errorf("it is %s", kind)
	}
	return bufio.NewScanner(answer.Body)
}

func next(t *testing.T, from *bufio.Scanner) string {
	t.Helper()
	for from.Scan() {
		if data, ok := strings.CutPrefix(from.Text(), "data: "); ok {
			return data
		}
	}
	return "end"
}

// TestStream: a reader is told how things are, then what is new alone, and at the end why it is one.
func TestStream(t *testing.T) {
	var revision atomic.Int64
	got := lines(t, &Streams{}, Source{Revision: revision.Load, Look: func(context.Context) (map[string]any, error) {
		if revision.Load() == 2 {
			return nil, errors.New("nobody is logged in")
		}
		return map[string]any{"state": revision.Load(), "text": "a\nb"}, nil
	}})
	for i, want := range []string{"0", `"a\nb"`, "1", `"nobody is logged in"`, "end"} {
		if text := next(t, got); text != want {
			t.Fatalf("event %d is %s, want %s", i, text, want)
		}
		if i == 1 || i == 2 {
			revision.Add(1)
		}
	}
}

// TestQuiet: a reader stays though there is nothing new for longer than a write may take.
func TestQuiet(t *testing.T) {
	const quiet = 2 * time.Second
	writeTimeout = quiet / 2
	defer func() { writeTimeout = 10 * time.Second }()
	began := time.Now()
	got := lines(t, &Streams{}, Source{Revision: func() int64 { return int64(time.Since(began) / quiet) }, Look: func(context.Context) (map[string]any, error) {
		return map[string]any{"state": int(time.Since(began) / quiet)}, nil
	}})
	for i := range 2 {
		if text := next(t, got); text == "end" {
			t.Fatalf("event %d: it has ended", i)
		}
	}
}

// TestBounded: there are so many readers and no more, and one that leaves makes room.
func TestBounded(t *testing.T) {
	s := &Streams{}
	s.open.Store(maxStreams)
	if _, err := s.Open(Source{}); err == nil {
		t.Error("one too many")
	}
	s.open.Store(0)
	ending := make(chan struct{})
	got := lines(t, s, Source{Revision: func() int64 { return 0 }, Look: func(context.Context) (map[string]any, error) { return map[string]any{"state": 0}, nil }, Ending: ending})
	next(t, got)
	if n := s.open.Load(); n != 1 {
		t.Errorf("%d readers", n)
	}
	close(ending)
	if text := next(t, got); text != "end" {
		t.Errorf("the manager has ended, and says %s", text)
	}
	for s.open.Load() != 0 { // the answer ends before its handler does
	}
}
