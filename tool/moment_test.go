package tool

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/tool/backup"
)

// TestWish: a moment is named as people write times, and entries as log dump prints them.
func TestWish(t *testing.T) {
	here := time.Date(2026, 12, 21, 14, 3, 20, 0, time.Local).UnixMilli()
	utc := time.Date(2026, 12, 21, 14, 3, 20, 0, time.UTC).UnixMilli()
	for args, want := range map[string]any{
		"":                                   moment.Wish{},
		"--at|2026-12-21 14:03:20":           moment.Wish{At: here},
		"--at|2026-12-21T14:03:20.25":        moment.Wish{At: here + 250},
		"--at|2026-12-21 14:03":              moment.Wish{At: here - 20_000},
		"--at|2026-12-21 14:03:20.5 UTC":     moment.Wish{At: utc + 500},
		"--at|2026-12-21T15:03:20.5+01:00":   moment.Wish{At: utc + 500},
		"--before|2:4711":                    moment.Wish{Group: 2, Before: 4711},
		"--at|yesterday":                     "invalid time",
		"--at|2026-13-01 00:00":              "invalid time",
		"--before|4711":                      "expected SHARD:INDEX",
		"--before|2:0":                       "expected SHARD:INDEX",
		"--before|2:-1":                      "expected SHARD:INDEX",
		"--before|2:1|--at|2026-12-21 14:03": "--at cannot be combined with --before",
	} {
		f := newTestCall(io.Discard)
		m := momentOf(f)
		if err := parse(f, strings.FieldsFunc(args, func(r rune) bool { return r == '|' })); err != nil {
			t.Fatal(err)
		}
		got, err := m.target()
		if text, bad := want.(string); bad && (err == nil || !strings.Contains(err.Error(), text)) || !bad && (err != nil || got != want) {
			t.Errorf("%s: %+v, %v, want %v", args, got, err, want)
		}
	}
}

// TestBackupWithoutArchive: a backup is restored as before where the place doesn't say whether there is an archive, too.
func TestBackupWithoutArchive(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer s.Close()
	from := s.URL + "/monday"
	for args, want := range map[string]string{"": "", "--at=2026-12-21 14:03": "apply only to log archives"} {
		f := newTestCall(io.Discard)
		m := momentOf(f)
		if err := parse(f, strings.FieldsFunc(args, func(r rune) bool { return r == '|' })); err != nil {
			t.Fatal(err)
		}
		path, done, err := m.bring(context.Background(), from, backup.ArchiveOptions{Timeout: time.Second, Progress: io.Discard}, backup.Access{}, io.Discard)
		if want == "" && (err != nil || path != from || done() != nil) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %s, %v", args, path, err)
		}
	}
}
