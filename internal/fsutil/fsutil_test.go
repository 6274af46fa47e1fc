package fsutil

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// withOldFile changes to a new directory that contains only the file "f".
func withOldFile(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("f", []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// expect checks that exactly one file matches a pattern, and that it has the given content.
func expect(t *testing.T, pattern, want string) {
	t.Helper()
	names, _ := filepath.Glob(pattern)
	if len(names) != 1 {
		t.Fatalf("%s matches %q", pattern, names)
	}
	if got, err := os.ReadFile(names[0]); string(got) != want {
		t.Errorf("%s contains %q, want %q: %v", names[0], got, want, err)
	}
}

func TestWriteFile(t *testing.T) {
	for temp, o := range map[string]Options{
		"f.tmp":  {Wait: true},
		"temp-f": {Temp: "temp-f", Mode: 0o700, Durability: SyncContent},
		".f-*":   {Pattern: ".f-*", Durability: SyncNothing},
	} {
		withOldFile(t)
		hooks := 0
		o.BeforeRename = func() error {
			hooks++
			expect(t, "f", "old")
			expect(t, temp, "new")
			return nil
		}
		o.AfterRename = func() {
			hooks++
			expect(t, "*", "new")
		}
		if err := WriteFile("f", []byte("new"), o); err != nil || hooks != 2 {
			t.Fatalf("%s: %d hooks ran: %v", temp, hooks, err)
		}
		if info, _ := os.Stat("f"); info.Mode() != cmp.Or(o.Mode, 0o600) {
			t.Errorf("%s: the mode is %v", temp, info.Mode())
		}
	}
}

func TestFailureKeepsOldFile(t *testing.T) {
	withOldFile(t)
	o := Options{BeforeRename: func() error { return fs.ErrInvalid }}
	if err := WriteFile("f", []byte("new"), o); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("got %v, want the error of the hook", err)
	}
	expect(t, "*", "old")
}

func TestLeftoverIsOverwritten(t *testing.T) {
	withOldFile(t)
	if err := WriteFile("g", []byte("x"), Options{Temp: "f"}); err != nil {
		t.Fatal(err)
	}
	expect(t, "*", "x")
}

func TestKeepOpen(t *testing.T) {
	withOldFile(t)
	f, err := Create("f", Options{KeepOpen: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Commit(), f.Abort(), f.Close()); err != nil {
		t.Error(err)
	}
	expect(t, "*", "")
}

func TestSyncDir(t *testing.T) {
	dir := t.TempDir()
	for _, sync := range []func(string) error{SyncDir, SyncDirNoWait} {
		if err := sync(dir); err != nil {
			t.Error(err)
		}
		if err := sync(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a missing directory: %v", err)
		}
	}
}
