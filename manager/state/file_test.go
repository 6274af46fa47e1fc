package state

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestFile: the file has the state, for its owner only. A damaged one, and one of a later release, are refused with the reason.
func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.json")
	s := New("id", "cluster.local", time.Unix(1, 0))
	s.Revision = 7
	for range 2 { // the second replaces the first
		if err := s.Save(path); err != nil {
			t.Fatal(err)
		}
	}
	if at, err := os.Stat(path); err != nil || at.Mode().Perm() != 0o600 {
		t.Errorf("%v %v", at.Mode(), err)
	}
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
		t.Errorf("%v are left, %v", left, err)
	}
	if got, err := Load(path); err != nil || got.Revision != 7 || got.Cluster.Name != "cluster.local" {
		t.Errorf("%+v %v", got, err)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	later := New("id", "cluster.local", time.Unix(1, 0))
	later.Format = Format + 1
	if err := later.Save(path); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path); err == nil || !strings.Contains(err.Error(), "install the release that the other managers run") {
		t.Errorf("a later format: %v", err)
	}
	for _, bad := range [][]byte{nil, []byte("x"), whole[:len(whole)-9], append([]byte("0"), whole[1:]...), []byte(strings.Replace(string(whole), "cluster.local", "cluster.lokal", 1))} {
		if err := os.WriteFile(path, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Load(path); err == nil {
			t.Errorf("%.80q is read as %+v", bad, got)
		}
	}
}
