package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/tool/backup/place"
)

// archived writes an archive of a server with one shard: a command each second from a time on, and a moment behind it.
func archived(t *testing.T, began time.Time, commands ...string) string {
	t.Helper()
	dir := t.TempDir()
	about, err := json.Marshal(archive.About{Format: archive.Format, Server: "one", Databases: 4})
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, archive.AboutName), about, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	w, err := archive.NewWriter(&file)
	for i, line := range commands {
		at, db := began.UnixMilli()+int64(i)*1000, 0
		if number, rest, found := strings.Cut(line, ": "); found {
			db, line = int(number[0]-'0'), rest
		}
		op := fsm.Op{DB: db, Slot: -1}
		for word := range strings.FieldsSeq(line) {
			op.Args = append(op.Args, []byte(strings.NewReplacer("~", " ", "|", "\n").Replace(word)))
		}
		if op.Cmd = fsm.CommandNamed(op.Args); op.Cmd == nil {
			t.Fatalf("no command %s", line)
		}
		data := fsm.AppendHeader(nil, fsm.Header{Rules: rules.Newest, Time: at, Seed: 1})
		data, _ = fsm.AppendUnit(data, &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{}}, 0, at, 0)
		err = errors.Join(err, w.Write(archive.Record{Index: uint64(i + 1), Term: 1, Data: data}), w.Write(archive.Record{At: at + 1, Index: uint64(i + 1)}))
	}
	name := archive.File{Kind: archive.Log, Group: 1, Index: 1, Node: "a", Term: 1}.Name()
	if err = errors.Join(err, w.Close()); err == nil {
		err = os.WriteFile(filepath.Join(dir, name), file.Bytes(), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// brought returns what a moment has: a line for each key, in which times are the seconds from now on.
func brought(t *testing.T, from string, w moment.Wish, dates bool) map[string]string {
	t.Helper()
	a, err := OpenArchive(context.Background(), from, ArchiveOptions{Progress: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	dir, _, err := a.AsOf(context.Background(), w, dates)
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	s, err := openSource(context.Background(), dir, place.Options{})
	if err != nil {
		t.Fatal(err)
	}
	left := func(at int64) string {
		if at == 0 {
			return ""
		}
		return fmt.Sprintf(" for %ds", (at-time.Now().UnixMilli()+500)/1000)
	}
	keys := map[string]string{}
	c, err := s.read(context.Background(), newProgress(io.Discard), func(rec *rdb.Record, _ int64) error {
		if rec.Kind != rdb.KeyValue {
			return nil
		}
		text := rec.Value.Kind().String()
		if rec.Value.Kind() == keyspace.KindString {
			text = string(rec.Value.Str(nil))
		} else if rec.Value.Kind() == keyspace.KindHash {
			rec.Value.Hash().EachTimed(func(field, value []byte, at int64) bool {
				text += fmt.Sprintf(" %s=%s%s", field, value, left(at))
				return true
			})
		}
		keys[fmt.Sprintf("%d:%s", rec.DB, rec.Key)] = text + left(rec.ExpireAt)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Libraries) > 0 {
		keys["libraries"] = fmt.Sprint(len(c.Libraries))
	}
	return keys
}

// TestAsOf: each key is what it was at a moment, and has as long to live as it had then.
func TestAsOf(t *testing.T) {
	began := time.Now().Add(-time.Hour).Truncate(time.Second)
	dir := archived(t, began,
		"SET a 1", "SET a 2 EX 7200", "SET soon x EX 10", "1: SET b 3", "HSET h f 1 g 2", "HPEXPIRE h 600000 FIELDS 1 f", // 0 to 5
		"FUNCTION LOAD #!lua~name=l|redis.register_function('f',function()~return~1~end)", // 6
		"SWAPDB 0 1", "SET late x EX 60", "FLUSHALL", "SET new 1") // 7 to 10
	at := func(seconds float64) moment.Wish {
		return moment.Wish{At: began.UnixMilli() + int64(seconds*1000)}
	}
	for _, c := range []struct {
		wish  moment.Wish
		dates bool
		want  map[string]string
	}{
		{at(0.5), false, map[string]string{"0:a": "1"}},
		{at(5.5), false, map[string]string{"0:a": "2 for 7196s", "0:soon": "x for 7s", "1:b": "3", "0:h": "hash f=1 for 600s g=2"}},
		{at(5.5), true, map[string]string{"0:a": "2 for 3601s", "0:soon": "x for -3588s", "1:b": "3", "0:h": "hash f=1 for -2995s g=2"}},
		{at(8.5), false, map[string]string{"1:a": "2 for 7193s", "1:soon": "x for 4s", "0:b": "3", "1:h": "hash f=1 for 597s g=2", "0:late": "x for 60s", "libraries": "1"}},
		{moment.Wish{Group: 1, Before: 10}, false, map[string]string{"1:a": "2 for 7193s", "1:soon": "x for 4s", "0:b": "3", "1:h": "hash f=1 for 597s g=2", "0:late": "x for 60s", "libraries": "1"}},
		{moment.Wish{}, false, map[string]string{"0:new": "1", "libraries": "1"}},
	} {
		got := brought(t, dir, c.wish, c.dates)
		if len(got) != len(c.want) {
			t.Errorf("%+v: %v, want %v", c.wish, got, c.want)
			continue
		}
		for key, want := range c.want {
			if !near(got[key], want) {
				t.Errorf("%+v: %s is %q, want %q", c.wish, key, got[key], want)
			}
		}
	}
}

// near compares two texts whose numbers of seconds may differ by what a busy machine takes.
func near(got, want string) bool {
	a, b := strings.Fields(got), strings.Fields(want)
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		var x, y int
		_, err1 := fmt.Sscanf(a[i], "%ds", &x)
		_, err2 := fmt.Sscanf(b[i], "%ds", &y)
		seconds := err1 == nil && err2 == nil && strings.HasSuffix(a[i], "s") && strings.HasSuffix(b[i], "s")
		if a[i] != b[i] && (!seconds || x-y > 30 || y-x > 30) {
			return false
		}
	}
	return true
}

// saidTo does something once, when a text is written to it.
type saidTo struct {
	text string
	do   func()
}

func (s *saidTo) Write(b []byte) (int, error) {
	if s.do != nil && bytes.Contains(b, []byte(s.text)) {
		s.do()
		s.do = nil
	}
	return len(b), nil
}

// TestJustNow: an archive to which nothing was written lately has its next moment soon, and whoever wants one before that gets it.
func TestJustNow(t *testing.T) {
	began := time.Now().Add(-3 * time.Second)
	dir := archived(t, began, "SET a 1")
	later := archived(t, began, "SET a 1", "SET a 1", "SET a 1", "SET a 1", "SET a 1", "SET a 2")
	grows := &saidTo{"has not reached that time yet", func() {
		name := archive.File{Kind: archive.Log, Group: 1, Index: 1, Node: "a", Term: 1}.Name()
		if err := os.Rename(filepath.Join(later, name), filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}}
	a, err := OpenArchive(t.Context(), dir, ArchiveOptions{Progress: grows})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	for _, at := range []time.Time{time.Now().Add(time.Hour), began.Add(-time.Hour)} { // these never come
		if _, _, err := a.AsOf(t.Context(), moment.Wish{At: at.UnixMilli()}, false); err == nil {
			t.Errorf("the archive has %v", at)
		}
	}
	wanted := began.Add(2500 * time.Millisecond).UnixMilli()
	got, m, err := a.AsOf(t.Context(), moment.Wish{At: wanted}, false)
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(got)
	if m.Moment.At != wanted || m.Keys != 1 {
		t.Errorf("%+v of %d", m, wanted)
	}
}

func TestFailedAsOfLeavesNoFiles(t *testing.T) {
	began := time.Now().Add(-time.Hour)
	a, err := OpenArchive(t.Context(), archived(t, began, "SET a 1", "SET a 2"), ArchiveOptions{Progress: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	if a.Archive, err = moment.Open(t.Context(), failsAfterOutput{archivePlace{a.place}, temp}, a.o); err != nil {
		t.Fatal(err)
	}
	if _, _, err := a.AsOf(t.Context(), moment.Wish{At: began.UnixMilli() + 500}, false); err == nil {
		t.Error("the replay succeeded")
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// failsAfterOutput is an archive that becomes unreadable once dir is not empty.
type failsAfterOutput struct {
	archivePlace
	dir string
}

func (p failsAfterOutput) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if files, err := os.ReadDir(p.dir); err != nil || len(files) > 0 {
		return nil, os.ErrPermission
	}
	return p.archivePlace.Open(ctx, name)
}
