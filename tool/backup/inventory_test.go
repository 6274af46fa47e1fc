package backup

import (
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/tool/backup/place"
)

func inventory(t *testing.T, from string) *Inventory {
	t.Helper()
	found, err := TakeInventory(t.Context(), from, 0, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func mustTakeNext(t *testing.T, to string, keep time.Duration) string {
	t.Helper()
	s, said, err := next(t, to, Series{Name: "a", Keep: keep})
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	return s.ID
}

func mustOpen(t *testing.T, to string) *place.Place {
	t.Helper()
	p, err := place.Open(to, place.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() }) // the test is over
	return p
}

// TestDamagedNewest: a damaged backup is not listed as good, is not chosen for a restore, and does
// not cause the deletion of the last good one.
func TestDamagedNewest(t *testing.T) {
	begin, end := startBucket(t)
	for _, kind := range []string{"data-deleted", "data-cut", "manifest-deleted", "manifest-cut"} {
		for _, to := range []string{filepath.Join(t.TempDir(), "all"), begin + kind + end} {
			older, newer := mustTakeNext(t, to, 0), mustTakeNext(t, to, 0)
			p := mustOpen(t, to)
			s := &source{place: p.Sub(newer)}
			if err := s.readManifest(t.Context()); err != nil {
				t.Fatal(err)
			}
			name := manifestName
			if strings.HasPrefix(kind, "data") {
				name = s.manifest.Groups[1].File
			}
			if strings.HasSuffix(kind, "cut") {
				put(t, to, newer+"/"+name)
			} else if err := s.place.Remove(t.Context(), name); err != nil {
				t.Fatal(err)
			}
			all := inventory(t, to).Backups
			if len(all) != 2 || all[0].State != Good || all[1].State != Damaged || !strings.Contains(all[1].Problem, name) {
				t.Errorf("%s: %+v", kind, all)
			}
			if _, err := Find(t.Context(), to, "a", place.Options{}); !errors.Is(err, errDamaged) || !strings.Contains(err.Error(), older) {
				t.Errorf("%s: %v", kind, err)
			}
			if got := Alternative(t.Context(), to, newer, place.Options{}); !strings.Contains(got, older) {
				t.Errorf("%s: %s", kind, got)
			}
			if _, err := Verify(t.Context(), VerifyOptions{From: place.Join(to, newer), FilesOnly: true, Progress: io.Discard}); err == nil {
				t.Errorf("%s: the files are reported as complete", kind)
			}
			if err := prune(t.Context(), p, Series{"a", time.Hour}, time.Now().Add(2*time.Hour), newProgress(io.Discard)); err != nil {
				t.Fatal(err)
			}
			if all := inventory(t, to).Backups; len(all) != 1 || all[0].ID != older || all[0].State != Good {
				t.Errorf("%s: after deleting old backups: %+v", kind, all)
			}
		}
	}
}

// TestKeepAll: a backup is taken, and not even an old unfinished one is deleted.
func TestKeepAll(t *testing.T) {
	to := t.TempDir()
	put(t, to, idOf("a", time.Now().Add(-100*time.Hour))+"/"+manifestName)
	mustTakeNext(t, to, KeepAll)
	mustTakeNext(t, to, KeepAll)
	if all := list(t, to); len(all) != 3 {
		t.Errorf("%+v", all)
	}
}

// TestInventoryArchives: log archives are found by any of their files, also without a backup.
func TestInventoryArchives(t *testing.T) {
	begin, end := startBucket(t)
	for _, to := range []string{t.TempDir(), begin + "all" + end} {
		put(t, to, "new/"+archive.AboutName)
		put(t, to, "lost/"+archive.File{Kind: archive.Log, Node: "n", Encrypted: true}.Name())
		put(t, to, "other/readme.txt")
		got := inventory(t, to).Archives
		for i := range got {
			if time.Since(got[i].Changed).Abs() > time.Hour {
				t.Errorf("%+v", got[i])
			}
			got[i].Changed = time.Time{}
		}
		if want := []SavedArchive{{ID: "lost", Encrypted: true}, {ID: "new"}}; !slices.Equal(got, want) {
			t.Errorf("%+v, want %+v", got, want)
		}
		if _, err := Verify(t.Context(), VerifyOptions{From: to, Progress: io.Discard}); !errors.Is(err, ErrArchives) {
			t.Errorf("%v", err)
		}
	}
}

// TestArchiveEncrypted checks that only the newest file of each shard counts, in any listing order.
func TestArchiveEncrypted(t *testing.T) {
	file := func(shard uint32, term, index uint64, encrypted bool) place.File {
		return place.File{Name: archive.File{Kind: archive.Log, Group: shard, Term: term, Index: index, Node: "n", Encrypted: encrypted}.Name()}
	}
	for name, c := range map[string]struct {
		files []place.File
		want  bool
	}{
		"turned off":         {[]place.File{file(1, 1, 1, true), file(1, 1, 9, false)}, false},
		"turned on":          {[]place.File{file(1, 1, 1, false), file(1, 1, 9, true)}, true},
		"term before index":  {[]place.File{file(1, 1, 9, true), file(1, 2, 5, false)}, false},
		"one shard is still": {[]place.File{file(1, 1, 1, true), file(2, 2, 9, false)}, true},
	} {
		for range 2 {
			if got := describeArchive("a", c.files).Encrypted; got != c.want {
				t.Errorf("%s: encrypted is %t", name, got)
			}
			slices.Reverse(c.files)
		}
	}
}

// TestSeriesExample checks that the error suggests neither an empty nor an unfinished backup.
func TestSeriesExample(t *testing.T) {
	to, now := t.TempDir(), time.Now()
	full := Saved{ID: idOf("a", now.Add(-time.Hour)), Keys: 5}
	for _, s := range []Saved{full, {ID: idOf("a", now)}, {ID: idOf("b", now)}, {ID: idOf("c", now.Add(-2*time.Hour)), Keys: 5}} {
		put(t, to, s.ID+"/"+manifestName)
		put(t, to, s.markOf())
	}
	put(t, to, idOf("d", now)+"/"+manifestName)
	if err := (&source{place: mustOpen(t, to)}).mayBeSeries(t.Context()); !errors.Is(err, ErrSeries) || !strings.Contains(err.Error(), full.ID) {
		t.Errorf("%v, want the example %s", err, full.ID)
	}
}

// TestFilesOnly: an encrypted backup is checked without its key, and a single file is refused.
func TestFilesOnly(t *testing.T) {
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	f := newFakeServer(t)
	f.slots = func() string { return "*1\r\n" + f.row(0, 16383) }
	f.file = func(int) []byte { return groupFile(1, "0-16383", "a") }
	check := func(from string) error {
		_, err := Verify(t.Context(), VerifyOptions{From: from, FilesOnly: true, Progress: io.Discard})
		return err
	}
	o := TakeOptions{From: Access{Addr: f.addr, Timeout: 5 * time.Second}, To: filepath.Join(t.TempDir(), "tree"),
		Recipients: []age.Recipient{key.Recipient()}, Progress: io.Discard}
	m, err := Take(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if err := check(o.To); err != nil {
		t.Error(err)
	}
	w, err := mustOpen(t, o.To).Create(t.Context(), m.Groups[0].File)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(make([]byte, m.Groups[0].Stored)); errors.Join(err, w.Close()) != nil {
		t.Fatalf("overwrite the file: %v", err)
	}
	if err := check(o.To); !errors.Is(err, errDamaged) || !strings.Contains(err.Error(), "SHA-256") {
		t.Errorf("other bytes of the same size: %v", err)
	}
	o.To += ".rdb.age"
	if _, err := Take(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	if err := check(o.To); !errors.Is(err, errNoChecksums) {
		t.Errorf("a single file: %v", err)
	}
}
