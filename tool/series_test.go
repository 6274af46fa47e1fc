package tool

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestVerifyLocation: the output and the result of verify for a backup location.
func TestVerifyLocation(t *testing.T) {
	dir := t.TempDir()
	add := func(name string) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	verify := func(prints, fails string, args ...string) {
		t.Helper()
		var out strings.Builder
		err := execute(t.Context(), append([]string{"verify", "--from", dir}, args...), &out, &out)
		if !strings.Contains(out.String(), prints) || (err == nil) != (fails == "") || err != nil && !strings.Contains(err.Error(), fails) {
			t.Errorf("%q: %v\n%s", args, err, out.String())
		}
	}
	verify(`"archives": []`, "", "--json")
	verify("", "is not a backup")
	add("db-1-log/archive.json")
	verify("db-1-log", "")
	verify(`"id": "db-1-log"`, "", "--json")
	verify("Warning: --series is empty", "", "--series", "")
	verify("", "contains log archives", "--files-only")
	add("a-20261223T140320Z/group-1.rdb")
	verify("unfinished", "")
	add("a-20261223T140320Z.good-1-2")
	verify("only the presence and sizes", "is damaged: manifest.json is missing")
	verify(`"state": "damaged"`, "", "--json")
	verify("", "No older good backup", "--series", "a")
	verify("", "--series is empty", "--series", "")
	verify("", "--series NAME", "--files-only")
	verify("", "cannot be combined", "--files-only", "--json")

	var out strings.Builder
	err := execute(t.Context(), []string{"restore", "--from", dir, "--series", "", "-s", filepath.Join(dir, "none.sock")}, &out, &out)
	if err == nil || !strings.Contains(err.Error(), "--series is empty") {
		t.Errorf("restore with an empty --series: %v", err)
	}
}
