package report

import (
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

// TestLoad checks that the file and the output of release 0.7.0 give the same result.
func TestLoad(t *testing.T) {
	path := filepath.Join(t.TempDir(), "result")
	t.Setenv(FileVariable, path)
	want := &Result{Reason: "general-error", Restore: &Restore{Keys: 7, Restored: 5}, AsOf: time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)}
	var log strings.Builder
	for i := range 2 * maxWarnings {
		fmt.Fprintf(want.Record(&log), "check: %d%%\n", i)
		fmt.Fprintf(want.Record(&log), "Warning: number %d\n", i)
	}
	if len(want.Warnings) != maxWarnings+1 || want.Warnings[1] != "number 1" {
		t.Errorf("got the warnings %q", want.Warnings)
	}
	old := Load(path, "data as of: 2026-01-02 03:04:05.006 UTC\nrestored 5 of 7 keys to /s\nbackup took: 1s\nreason: general-error\n", log.String())
	want.Save(io.Discard)
	for _, got := range []*Result{old, Load(path, "", "")} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
