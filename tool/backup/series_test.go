package backup

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/tool/backup/place"
)

// next takes the next backup of a series of the keys a and b.
func next(t *testing.T, to string, series Series) (*Saved, string, error) {
	t.Helper()
	f := newFakeServer(t)
	f.slots = func() string { return "*2\r\n" + f.row(0, 99) + f.row(100, 16383) }
	f.file = func(slot int) []byte {
		if slot < 100 {
			return groupFile(1, "0-99", "a")
		}
		return groupFile(2, "100-16383", "b")
	}
	var said bytes.Buffer
	_, s, err := TakeSeries(t.Context(), TakeOptions{From: Access{Addr: f.addr, Timeout: 5 * time.Second}, To: to, Progress: &said}, series)
	return s, said.String(), err
}

func list(t *testing.T, from string) []Saved {
	t.Helper()
	all, err := List(t.Context(), from, place.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// put writes a small file into a place.
func put(t *testing.T, to, name string) {
	t.Helper()
	p, err := place.Open(to, place.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	w, err := p.Create(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestSeries: each run makes a backup of its own, and deletes what is too old of its series, and nothing else.
func TestSeries(t *testing.T) {
	begin, end := startBucket(t)
	for kind, to := range map[string]string{"directory": filepath.Join(t.TempDir(), "all"), "bucket": begin + "all" + end, "all of a bucket": begin + end} {
		t.Run(kind, func(t *testing.T) {
			name := "Bücher 100%41 (a-b)"
			series := Series{Name: name, Keep: 7 * 24 * time.Hour}
			first, said, err := next(t, to, series)
			if err != nil {
				t.Fatalf("%v\n%s", err, said)
			}
			second, _, err := next(t, to, series)
			if err != nil || !second.Time.After(first.Time) {
				t.Fatalf("%v: %v isn't behind %v", err, second, first)
			}
			old, past := idOf(name, time.Now().Add(-8*24*time.Hour)), idOf(name, time.Now().Add(-6*24*time.Hour))
			dead, other := idOf(name, time.Now().Add(-25*time.Hour)), idOf("other", time.Now().Add(-100*24*time.Hour))
			for _, id := range []string{old, past, dead, other} {
				put(t, to, id+"/"+manifestName)
				if id != dead {
					put(t, to, (&Saved{ID: id, Keys: 2, Bytes: 7}).markOf())
				}
			}
			put(t, to, "readme.txt")
			last, said, err := next(t, to, series)
			if err != nil || strings.Count(said, "deleted: ") != 2 {
				t.Errorf("%v\n%s", err, said)
			}
			var ids []string
			for _, s := range list(t, to) {
				ids = append(ids, s.ID)
				if s.State != Good || s.Keys != 2 || s.Bytes == 0 {
					t.Errorf("%+v", s)
				}
			}
			if want := []string{past, first.ID, second.ID, last.ID, other}; !slices.Equal(ids, want) {
				t.Errorf("there are %q, want %q", ids, want)
			}
			found, err := Find(t.Context(), to, name, place.Options{})
			if err != nil || found != place.Join(to, last.ID) {
				t.Errorf("%v: the newest is %s", err, found)
			}
			if got := keysIn(t, found); got != "a b" {
				t.Errorf("%s has %s", found, got)
			}
			if _, err := Find(t.Context(), to, "none", place.Options{}); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), `"other"`) {
				t.Errorf("%v", err)
			}
			if _, err := Verify(t.Context(), VerifyOptions{From: to, DB: -1, Progress: io.Discard}); !errors.Is(err, ErrSeries) {
				t.Errorf("a series as one backup: %v", err)
			}
		})
	}
}

// TestSeriesDamaged: what the place has otherwise than it was sent doesn't count, and nothing is deleted for it.
func TestSeriesDamaged(t *testing.T) {
	for want, damage := range map[string]func([]byte) []byte{
		"does not match its recorded SHA-256": func(b []byte) []byte { b[20] ^= 1; return b },
		"bytes":                               func(b []byte) []byte { return b[:20] },
	} {
		begin, end := startStore(t, func(s http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method != http.MethodGet || !strings.Contains(r.URL.Path, "/group-1") {
					s.ServeHTTP(w, r)
					return
				}
				answer := httptest.NewRecorder()
				s.ServeHTTP(answer, r)
				maps.Copy(w.Header(), answer.Header())
				b := damage(answer.Body.Bytes())
				w.Header().Set("Content-Length", strconv.Itoa(len(b)))
				_, _ = w.Write(b) // the client may be gone
			})
		})
		to := begin + "all" + end
		old := idOf("a", time.Now().Add(-time.Hour))
		put(t, to, old+"/"+manifestName)
		put(t, to, (&Saved{ID: old}).markOf())
		if s, _, err := next(t, to, Series{Name: "a", Keep: time.Minute}); s != nil || err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "failed verification") {
			t.Errorf("%v %v", s, err)
		}
		all := list(t, to)
		if len(all) != 2 || all[0].ID != old || all[0].State != Good || all[1].State != Unfinished {
			t.Errorf("%+v", all)
		}
	}
}

// TestOutdated: the newest good one stays for ever, and what may be under way for a day.
func TestOutdated(t *testing.T) {
	now := time.Date(2026, 12, 23, 14, 0, 0, 0, time.UTC)
	saved := func(hours int, state SavedState) Saved {
		at := now.Add(-time.Duration(hours) * time.Hour)
		return Saved{ID: idOf("a", at), Series: "a", Time: at, State: state}
	}
	other := saved(900, Good)
	other.Series = "b"
	for _, c := range []struct {
		all  []Saved
		keep time.Duration
		want int
	}{
		{[]Saved{saved(900, Good)}, time.Hour, 0},
		{[]Saved{saved(900, Good), saved(800, Good)}, time.Hour, 1},
		{[]Saved{saved(900, Good), saved(800, Good)}, 0, 0},
		{[]Saved{saved(900, Good), saved(800, Unfinished), saved(20, Unfinished)}, time.Hour, 1},
		{[]Saved{saved(800, Unfinished), saved(700, Missing)}, time.Hour, 0},
		{[]Saved{saved(30, Missing), saved(2, Good), saved(1, Good), saved(-1, Good), other}, 90 * time.Minute, 2},
	} {
		if got := outdated(c.all, Series{"a", c.keep}, now); len(got) != c.want {
			t.Errorf("%v: %v", c, got)
		}
	}
}

// TestNextTime: names go up, whatever clocks do.
func TestNextTime(t *testing.T) {
	now := time.Date(2026, 12, 23, 14, 3, 20, 5, time.UTC)
	for ahead, want := range map[time.Duration]string{-time.Hour: "20261223T140320Z", 0: "20261223T140321Z", 4 * time.Second: "20261223T140325Z", time.Hour: "20261223T150321Z"} {
		var said strings.Builder
		at := now.Truncate(time.Second).Add(ahead)
		got := idOf("a", nextTime([]Saved{{Series: "a", Time: at, State: Unfinished}, {Series: "b", Time: now.Add(time.Hour)}}, "a", now, newProgress(&said)))
		if got != "a-"+want || (said.Len() > 0) != (ahead == time.Hour) {
			t.Errorf("with one %v ahead: %s, and says %q", ahead, got, said.String())
		}
	}
}

// TestSeriesNames: a mark says what it was made from, and what isn't one is none.
func TestSeriesNames(t *testing.T) {
	s := Saved{ID: "a.good-1-20261223T140320Z", Series: "a.good-1", Keys: 5, Bytes: 7, Encrypted: true}
	got, ok := parseMark(s.markOf())
	if !ok || got.ID != s.ID || got.Series != s.Series || got.Keys != 5 || got.Bytes != 7 || !got.Encrypted {
		t.Errorf("%+v", got)
	}
	for _, name := range []string{"", "a-20261223T140320Z", "a-20261223T140320Z.good-", "a-20261223T140320Z.good-1", "a-20261323T140320Z.good-1-2", "-20261223T140320Z.good-1-2", ".good-1-2"} {
		if s, ok := parseMark(name); ok {
			t.Errorf("%s: %+v", name, s)
		}
	}
	for _, name := range []string{"", "../a", ".a", "a/b", "a\nb", "a\xff", "a-20261223T140320Z", strings.Repeat("a", 101)} {
		if CheckSeries(name) == nil {
			t.Errorf("%q can be a series", name)
		}
	}
}

// TestSeriesAtOnce: of runs that begin together each makes a backup of its own, or an error.
func TestSeriesAtOnce(t *testing.T) {
	begin, end := startBucket(t)
	for _, to := range []string{filepath.Join(t.TempDir(), "all"), begin + "all" + end} {
		good := make(chan string, 3)
		var wg sync.WaitGroup
		for range cap(good) {
			// Ends with its backup; waited for below.
			wg.Go(func() {
				if s, _, err := next(t, to, Series{Name: "a", Keep: time.Hour}); err == nil {
					good <- s.ID
				}
			})
		}
		wg.Wait()
		close(good)
		for id := range good {
			if got := keysIn(t, place.Join(to, id)); got != "a b" {
				t.Errorf("%s has %s", id, got)
			}
		}
		saved := list(t, to)
		if newest(saved, "a", isGood) == nil {
			t.Errorf("%s: none of them is there: %+v", to, saved)
		}
	}
}
